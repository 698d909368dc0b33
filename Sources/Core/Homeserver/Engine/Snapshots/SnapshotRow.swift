package import Primitives
package import Projections

/// The row that describes the last Raft snapshot that a leader of the partition requested.
package struct SnapshotRow: Row {
    /// The index of the `SnapshotDue` entry, or 0 if there has been none.
    package var index = LogIndex.zero
    package var time = WallTime.zero
    /// The bytes that expiry has deleted from the partition since that entry.
    package var expiredBytes: UInt64 = 0
    /// Whether a majority of the voters have agreed on the snapshot.
    package var isSealed = false
    /// The size of the last sealed snapshot, which can be an earlier one.
    package var byteCount: UInt64 = 0

    package init() {}

    package func encode(into writer: inout ByteWriter) {
        writer.varint(index.raw)
        writer.varint(time)
        writer.varint(expiredBytes)
        writer.bool(isSealed)
        writer.varint(byteCount)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.varint())
        time = try reader.wallTime()
        expiredBytes = try reader.varint()
        isSealed = try reader.bool()
        byteCount = try reader.varint()
    }
}

extension StateKeys {
    package var snapshot: RowKey<SnapshotRow> { RowKey(key(.snapshot)) }
}

extension Projector {
    /// Records that expiry has deleted rows of about this size, so that a snapshot soon removes a
    /// large deletion from the disk.
    mutating func noteExpired(bytes: Int) throws {
        var row = try self[keys.snapshot] ?? SnapshotRow()
        row.expiredBytes += UInt64(bytes)
        put(keys.snapshot, row)
    }
}

extension StateReader {
    package func snapshotRow() throws -> SnapshotRow { try self[keys.snapshot] ?? SnapshotRow() }
}
