import Primitives

/// A table of a node's replicas, sorted by partition. Replicas are large values, so they are
/// accessed only in place; returning one would copy all its contents.
struct ReplicaTable: Sendable {
    private(set) var ids: [PartitionID] = []
    private var replicas: [PartitionReplica] = []
    /// The position of each replica by `slot`. Every step of a replica looks it up, so it is not
    /// a dictionary.
    private var positions: [Int?] = []

    /// The key and audit partitions have the highest IDs, and wrap around to the first slots.
    private static func slot(_ id: PartitionID) -> Int { Int(id.raw &+ 2) }

    private func position(of id: PartitionID) -> Int? {
        Self.slot(id) < positions.count ? positions[Self.slot(id)] : nil
    }

    private mutating func updatePositions() {
        positions = Array(repeating: nil, count: (ids.map(Self.slot).max() ?? 0) + 1)
        for (position, id) in ids.enumerated() { positions[Self.slot(id)] = position }
    }

    func contains(_ id: PartitionID) -> Bool { position(of: id) != nil }

    mutating func add(_ replica: PartitionReplica, as id: PartitionID) {
        precondition(!contains(id), "the node already has a replica of the partition")
        let position = ids.firstIndex { id < $0 } ?? ids.count
        ids.insert(id, at: position)
        replicas.insert(replica, at: position)
        updatePositions()
    }

    mutating func remove(_ id: PartitionID) -> PartitionReplica? {
        guard let position = position(of: id) else { return nil }
        ids.remove(at: position)
        updatePositions()
        return replicas.remove(at: position)
    }

    /// Calls `body` with the replica in place. Returns `nil` if there is no such replica.
    mutating func with<Result>(
        _ id: PartitionID,
        _ body: (inout PartitionReplica) throws -> Result
    ) rethrows -> Result? {
        guard let position = position(of: id) else { return nil }
        return try body(&replicas[position])
    }
}

/// A set of partitions in ascending order. An iteration touches few partitions, for which an array
/// is cheaper than hashing and sorting.
struct SortedPartitions: Sendable {
    private(set) var ids: [PartitionID] = []

    mutating func insert(_ id: PartitionID) {
        let previous = ids.lastIndex { $0.raw <= id.raw }
        if let previous, ids[previous].raw == id.raw { return }
        ids.insert(id, at: previous.map { $0 + 1 } ?? 0)
    }

    /// Removes and returns all partitions.
    mutating func take() -> [PartitionID] {
        defer { ids = [] }
        return ids
    }
}
