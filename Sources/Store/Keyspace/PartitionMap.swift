package import Primitives

/// Which partition a room, an account or an alias belongs to (architecture 2.3).
/// FNV-1a over the UTF-8 bytes: fixed for ever, drawn in `Specs/Reference/Formats/Keyspace.md`.
package struct PartitionMap: Sendable, Equatable {
    /// The configuration allows as many (`partitions.count`).
    package static let countMax = 4_095
    /// Data partitions, numbered 1 to `count`; 0 is the control plane.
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
    /// Every Raft group that a node has a replica of, the vital ones first.
    package var groups: [PartitionID] { [.keys] + shipped }
    /// Those whose logs are in backups and snapshots: keys go there apart from their log.
    package var shipped: [PartitionID] { [.control] + all + [.audit] }
}
