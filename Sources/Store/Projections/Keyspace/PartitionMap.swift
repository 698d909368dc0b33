package import Primitives

/// A hash partitioner that assigns each room, user name and alias to a data partition.
///
/// The first half of the data partitions are *shared*, and the rest are *reserved* for regions.
/// Room IDs hash over all data partitions, and every other ID over the shared ones. A room is placed
/// in a partition by generating IDs until one maps to that partition. `AccountDirectory` locates
/// accounts.
///
/// The hash is FNV-1a over the UTF-8 bytes and must never change. See
/// `Specs/Formats/Keyspace.md`.
package struct PartitionMap: Sendable, Equatable {
    /// The maximum that the `partitions.count` setting allows.
    package static let countMax = 4_095
    /// The number of blocks into which the reserved partitions are divided, if there are enough.
    private static let reservedBlockCount = 8
    /// The number of data partitions, which are numbered from 1. Partition 0 is the control
    /// partition.
    package let count: Int
    package init(count: Int) {
        precondition(
            (1...Self.countMax).contains(count),
            "the number of partitions is outside 1 to 4,095"
        )
        self.count = count
    }

    /// Returns the data partition that stores a room or an alias.
    @inlinable package func partition(of id: some HashPartitioned) -> PartitionID {
        hashPartition(of: id)
    }

    /// Returns the partition to which an identifier hashes. For a user ID, that partition decides
    /// whether the name is free, but need not store the account.
    ///
    /// An identifier counts as a room ID if its type can hold one and it starts with `!`. Text that
    /// a client sends in place of a user ID or an alias therefore stays in the shared partitions.
    @inlinable package func hashPartition<ID: ByteStringRepresentable>(of id: ID) -> PartitionID {
        partition(of: id.raw, canBeRoomID: ID.canBeRoomID)
    }

    /// Returns the data partition of a key that the server has generated. Never pass a user ID.
    package func partition(of id: String) -> PartitionID { partition(of: id, canBeRoomID: true) }

    @usableFromInline func partition(of id: String, canBeRoomID: Bool) -> PartitionID {
        let isRoomID = canBeRoomID && id.utf8.first == UInt8(ascii: "!")
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in id.utf8 { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
        hash ^= hash >> 32
        return PartitionID(UInt16(hash % UInt64(isRoomID ? count : sharedCount)) + 1)
    }

    private var sharedCount: Int { (count + 1) / 2 }
    /// The partitions that store all aliases, and the accounts and rooms without their own region.
    package var shared: [PartitionID] { Array(all.prefix(sharedCount)) }
    /// The partitions that store the rooms and accounts of regions. Empty if `count` is 1.
    package var reserved: [PartitionID] { Array(all.dropFirst(sharedCount)) }

    /// Returns whether `partition` is a data partition.
    package func isData(_ partition: PartitionID) -> Bool {
        (1...count).contains(Int(partition.raw))
    }

    /// Returns whether `partition` is one of the `shared` partitions.
    package func isShared(_ partition: PartitionID) -> Bool {
        (1...sharedCount).contains(Int(partition.raw))
    }

    /// Returns the reserved partitions of a region, or an empty array if none are left for it.
    ///
    /// - Parameter index: The position of the region in the cluster's list of regions, from 0.
    package func reservedBlock(_ index: Int) -> [PartitionID] {
        let size = blockSize
        let first = sharedCount + index * size + 1
        guard first + size - 1 <= count else { return [] }
        return (first..<first + size).map { PartitionID(UInt16($0)) }
    }

    private var blockSize: Int { max(1, (count - sharedCount) / Self.reservedBlockCount) }

    /// Returns the index of a reserved partition's block, or nil for any other partition.
    package func block(of partition: PartitionID) -> Int? {
        let number = Int(partition.raw)
        return number > sharedCount && number <= count
            ? (number - sharedCount - 1) / blockSize : nil
    }

    /// Returns whether two partitions can belong to different regions. Unlike the topology, the
    /// result never changes.
    package func areDistant(_ first: PartitionID, _ second: PartitionID) -> Bool {
        block(of: first) != block(of: second)
    }

    /// The data partitions.
    package var all: [PartitionID] { (1...count).map { PartitionID(UInt16($0)) } }
    /// All Raft groups of which a node has a replica, starting with the key and control partitions.
    package var groups: [PartitionID] { [.keys] + shipped }
    /// The partitions whose logs are included in backups and snapshots. Keys are backed up
    /// separately from their log.
    package var shipped: [PartitionID] { [.control] + all + [.audit] }
}
