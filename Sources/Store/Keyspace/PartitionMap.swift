package import Primitives

/// A hash partitioner that assigns each room, account and alias to a data partition.
///
/// It uses FNV-1a over the UTF-8 bytes and must never change. See
/// `Specs/Reference/Formats/Keyspace.md`.
package struct PartitionMap: Sendable, Equatable {
    /// The maximum that the `partitions.count` setting allows.
    package static let countMax = 4_095
    /// The number of data partitions, which are numbered from 1. Partition 0 is the control
    /// partition.
    package let count: Int
    package init(count: Int) {
        precondition((1...Self.countMax).contains(count), "1 to 4,095 partitions")
        self.count = count
    }
    package func partition(of id: String) -> PartitionID {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in id.utf8 { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
        hash ^= hash >> 32
        return PartitionID(UInt16(hash % UInt64(count)) + 1)
    }
    /// The data partitions.
    package var all: [PartitionID] { (1...count).map { PartitionID(UInt16($0)) } }
    /// All Raft groups of which a node has a replica, starting with the key and control partitions.
    package var groups: [PartitionID] { [.keys] + shipped }
    /// The partitions whose logs are included in backups and snapshots. Keys are backed up
    /// separately from their log.
    package var shipped: [PartitionID] { [.control] + all + [.audit] }
}
