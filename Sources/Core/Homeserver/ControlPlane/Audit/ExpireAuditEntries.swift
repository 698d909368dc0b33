import AuditLog
package import Encryption
package import Primitives
package import Projections

extension ExpireAuditEntries {
    package static var storesResult: Bool { false }
    package static var isUrgent: Bool { true }
    package var isAllowedOnLowDisk: Bool { true }
    package var scopes: [ByteString] { [ByteString(SetAuditRetention.metadataName)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        if let fenced = decider.fenceDecision(checkedAt: checkedAt, context) { return fenced }
        let rows = decider.rows
        // The period may have been extended since the caller chose the entries.
        guard let days = try rows.auditRetentionDays(),
            try count > rows.expiredAuditCount(), count.isMultiple(of: Tiles.width),
            let row = try rows[rows.keys.auditEntry(count)], let oldest = AuditEntry(row.bytes),
            try oldest.time < rows.retentionCutoff(days: days, now: context.now)
        else { return .repeated(.done, after: .zero) }
        let record = ExpiryRecord(count: count, days: days, time: context.now)
        return .append(
            [
                .auditEntriesExpired(AuditEntriesExpired(count: count)),
                .auditEntryAdded(AuditEntryAdded(record.entry)),
            ],
            .done
        )
    }
}

extension AuditEntriesExpired {
    /// The names of the audit metadata that this fact writes.
    static let countName = "expired"
    static let recordName = "expiry record"

    package var restoreRule: RestoreRule { .keepAuditLog }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let first = try rows[rows.keys.expiredAuditCount]?.value ?? 0
        let size = try rows[rows.keys.auditTree]?.tree.size ?? 0
        guard first < count, count < size else { return }
        for index in first..<count {
            try rows.change(rows.keys.auditEntry(index)) {
                $0 = BareRow(MerkleTree.hash(ofRow: $0.bytes).bytes)
            }
        }
        rows.put(rows.keys.expiredAuditCount, Counter(count))
        rows.put(rows.keys.expiryRecordIndex, Counter(size))
    }
}

extension StateKeys {
    fileprivate var expiredAuditCount: RowKey<Counter> {
        RowKey(key(.auditMetadata).last(AuditEntriesExpired.countName))
    }
    fileprivate var expiryRecordIndex: RowKey<Counter> {
        RowKey(key(.auditMetadata).last(AuditEntriesExpired.recordName))
    }
}

extension StateReader {
    /// The number of entries after which one expiry ends, so that applying it takes little time.
    private static var expiryBatchEntries: UInt64 { 4_096 }

    /// Returns the number of leading audit entries of which only the hashes remain.
    package func expiredAuditCount() throws -> UInt64 { try counter(keys.expiredAuditCount) }

    /// Returns the leaf hash of an entry. Returns nil if its row is missing, or contains only a hash
    /// although the entry has not expired.
    package func auditHash(at index: UInt64) throws -> Digest? {
        guard let row = try self[keys.auditEntry(index)]?.bytes,
            try row.count != Digest.count || index < expiredAuditCount()
        else { return nil }
        return MerkleTree.hash(ofRow: row)
    }

    /// Returns whether an entry of the log accounts for all expired entries.
    package func isAuditExpiryRecorded() throws -> Bool {
        let count = try expiredAuditCount()
        guard count > 0 else { return true }
        let row = try self[keys.auditEntry(counter(keys.expiryRecordIndex))]
        return row.flatMap { ExpiryRecord($0.bytes) }?.count == count
    }

    /// Returns the number of leading entries that the next expiry covers, or nil if none is due.
    /// Entries expire in whole bundles, and the entry that follows them must also be old enough.
    ///
    /// - Parameter limit: The maximum result.
    package func expirableAuditCount(now: WallTime, limit: UInt64) throws -> UInt64? {
        guard let days = try auditRetentionDays() else { return nil }
        let cutoff = try retentionCutoff(days: days, now: now)
        let first = try expiredAuditCount()
        var (count, newest) = (first, WallTime.zero)
        try rows(keys.auditEntries, from: keys.auditEntry(first)) { key, row in
            guard let index = key.u64(), index <= limit, let time = AuditEntry(row.bytes)?.time
            else { return false }
            // An entry that was dated by a wrong clock expires together with a later entry.
            guard time <= now, time >= newest.subtracting(milliseconds: millisecondsPerDay) else {
                return true
            }
            guard time < cutoff else { return false }
            newest = max(newest, time)
            if index.isMultiple(of: Tiles.width) { count = index }
            return count - first < Self.expiryBatchEntries
        }
        return count > first ? count : nil
    }
}
