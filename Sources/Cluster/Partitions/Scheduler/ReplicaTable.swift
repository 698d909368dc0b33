import Primitives

/// A table of a node's replicas, sorted by partition. Replicas are large values, so they are
/// accessed only in place; returning one would copy all its contents.
struct ReplicaTable: Sendable {
    private(set) var ids: [PartitionID] = []
    private var replicas: [PartitionReplica] = []
    private var positions: [PartitionID: Int] = [:]

    func contains(_ id: PartitionID) -> Bool { positions[id] != nil }

    mutating func add(_ replica: PartitionReplica, as id: PartitionID) {
        precondition(positions[id] == nil, "the node already has a replica of the partition")
        let position = ids.firstIndex { id < $0 } ?? ids.count
        ids.insert(id, at: position)
        replicas.insert(replica, at: position)
        for (position, id) in ids.enumerated() { positions[id] = position }
    }

    mutating func remove(_ id: PartitionID) -> PartitionReplica? {
        guard let position = positions.removeValue(forKey: id) else { return nil }
        ids.remove(at: position)
        for (position, id) in ids.enumerated() { positions[id] = position }
        return replicas.remove(at: position)
    }

    /// Calls `body` with the replica in place. Returns `nil` if there is no such replica.
    mutating func with<Result>(
        _ id: PartitionID,
        _ body: (inout PartitionReplica) throws -> Result
    ) rethrows -> Result? {
        guard let position = positions[id] else { return nil }
        return try body(&replicas[position])
    }
}
