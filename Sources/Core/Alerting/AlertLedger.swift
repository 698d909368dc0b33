package import Homeserver
package import Primitives

/// The firing and recently resolved alerts of the cluster, with the progress of their delivery.
///
/// The ledger is not in the Raft log, because it must change without a quorum. Nodes exchange and
/// merge their ledgers instead. See `Specs/Formats/Alerts.md`.
package struct AlertLedger: AlertFormat {
    package static let recordsMax = 400
    private static let resolvedMax = 100
    /// A record that no node has updated for this long is deleted. Until then, a resolved record
    /// overrides the firing copy on a node that was down.
    private static let retentionMilliseconds = 7 * millisecondsPerDay
    /// The time after the end of an alert for which its delivery is retried.
    private static let retryMilliseconds = millisecondsPerDay

    private var byID: [AlertRecord.ID: AlertRecord] = [:]

    /// Creates a ledger with the given records.
    package init(_ records: [AlertRecord] = []) { for record in records { add(record) } }

    /// All records, oldest first.
    package var records: [AlertRecord] { byID.values.sorted { $0.id < $1.id } }

    /// The firing alerts, oldest first. If both sides of a network partition raised the same
    /// alert, the list contains only the older occurrence.
    package var firing: [AlertRecord] {
        var seen: Set<AlertKey> = []
        return records.filter { $0.resolvedAt == nil && seen.insert($0.key).inserted }
    }

    /// Adds a record, or merges it into the record of the same occurrence.
    mutating func add(_ record: AlertRecord) { byID[record.id, default: record].merge(record) }

    /// Deletes old records and enforces the size limits.
    mutating func prune(now: WallTime) {
        let newestFirst = byID.values
            .filter { now < $0.updatedAt.adding(milliseconds: Self.retentionMilliseconds) }
            .sorted { ($0.updatedAt, $0.id) > ($1.updatedAt, $1.id) }
        let resolved = newestFirst.filter { $0.resolvedAt != nil }.prefix(Self.resolvedMax)
        let firing = newestFirst.filter { $0.resolvedAt == nil }
            .prefix(Self.recordsMax - Self.resolvedMax)
        self = AlertLedger(Array(resolved + firing))
    }

    /// Returns the notifications that a channel can receive now, oldest first. There is at most
    /// one for each key, so that the occurrences of an alert arrive in order.
    package func pending(
        for channel: AlertChannel,
        _ silences: AlertSilences,
        now: WallTime
    ) -> [AlertNotification] {
        var seen: Set<AlertKey> = []
        return records.compactMap { record in
            guard let stage = record.nextStage(for: channel) else { return nil }
            let isDue =
                record.resolvedAt.map { now < $0.adding(milliseconds: Self.retryMilliseconds) }
                ?? (silences.end(for: record.key, at: now) == nil)
            guard isDue, seen.insert(record.key).inserted else { return nil }
            return AlertNotification(record: record, stage: stage)
        }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(byID.count)
        for record in records { record.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader, version: UInt8) throws(DecodeError) {
        for _ in 0..<(try reader.count(limit: Self.recordsMax)) {
            add(try AlertRecord(from: &reader, version: version))
        }
    }
}
