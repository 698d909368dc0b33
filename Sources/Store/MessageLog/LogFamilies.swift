package import KeyValue
package import Primitives

/// The column families of the `log` database. Their numbers appear in every stored batch, so a
/// change requires a new version of the data directory.
package enum LogFamilies {
    /// Headers, chain values and bodies, keyed by partition and index.
    package static let records = ColumnFamily(id: 1, name: "records")
    /// The hard state, base and accepted losses of each partition, and the node's clock floor.
    package static let meta = ColumnFamily(id: 2, name: "meta")
    /// The Raft snapshots of the partitions. See `RaftSnapshotStore`.
    package static let snapshots = ColumnFamily(id: 3, name: "snapshots")

    package static let all = [records, meta, snapshots]
}

/// The keys of the `log` database (`Specs/Formats/LogRecord.md`). They are big-endian, so
/// key order is log order within a partition.
enum LogKeys {
    static let recordKeyCount = 10

    static func record(_ partition: PartitionID, _ index: LogIndex) -> [UInt8] {
        let low = index.raw
        return [
            UInt8(partition.raw >> 8), UInt8(truncatingIfNeeded: partition.raw),
            UInt8(truncatingIfNeeded: low >> 56), UInt8(truncatingIfNeeded: low >> 48),
            UInt8(truncatingIfNeeded: low >> 40), UInt8(truncatingIfNeeded: low >> 32),
            UInt8(truncatingIfNeeded: low >> 24), UInt8(truncatingIfNeeded: low >> 16),
            UInt8(truncatingIfNeeded: low >> 8), UInt8(truncatingIfNeeded: low),
        ]
    }

    /// Returns the log index in a key, or nil if the key is not that of an entry.
    static func index(of key: UnsafeRawBufferPointer) -> LogIndex? {
        guard key.count == recordKeyCount else { return nil }
        return LogIndex(
            UInt64(bigEndian: key.loadUnaligned(fromByteOffset: 2, as: UInt64.self))
        )
    }

    /// Returns a key of the `meta` family: the partition, the tag and, for some tags, an index.
    static func meta(_ partition: PartitionID, _ tag: MetaTag, _ index: LogIndex? = nil) -> [UInt8]
    {
        var key = ByteWriter(reserving: 11)
        key.u16(partition.raw)
        key.u8(tag.rawValue)
        if let index { key.u64(index.raw) }
        return key.bytes
    }
}

extension LogFamilies {
    /// Returns the key range of a partition's entries, as lower ≤ key < upper.
    package static func keys(of partition: PartitionID) -> (lower: [UInt8], upper: [UInt8]) {
        let lower = Array(LogKeys.record(partition, .zero).prefix(2))
        return (lower, KeyOrder.end(ofPrefix: lower))
    }
}

/// The kinds of row in the `meta` family. The numbers are stored on disk and must never be reused.
enum MetaTag: UInt8 {
    case hardState = 1
    case base = 2
    case loss = 3
    case corruptRanges = 4
}
