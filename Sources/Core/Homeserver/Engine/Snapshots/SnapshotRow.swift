package import Projections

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
