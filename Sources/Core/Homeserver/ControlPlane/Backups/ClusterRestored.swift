package import Primitives
package import Projections

/// A fact that records the start of a new timeline, after a restore from backup or a quorum loss
/// recovery.
///
/// Entries that followed `ends` in other timelines are not part of the new one.
package struct ClusterRestored: FactPayload {
    package static var kind: UInt8 { 94 }
    package var restoreRule: RestoreRule { .undo }

    /// The number of the new timeline.
    package var timeline: UInt64
    /// A random ID. Two servers that are restored from the same backup start the same timeline, and
    /// this ID distinguishes them.
    package var historyID: UInt64
    package var at: WallTime
    /// The point in time up to which the restored data is complete.
    package var restorePoint: WallTime
    /// The last restored entry of each partition, in order.
    package var ends: [PartitionEnd]

    /// The index of the last restored entry of one partition.
    package struct PartitionEnd: Hashable, Sendable {
        package var partition: PartitionID
        package var last: LogIndex
        package init(_ partition: PartitionID, _ last: LogIndex) {
            self.partition = partition
            self.last = last
        }
    }

    package init(
        timeline: UInt64,
        historyID: UInt64,
        at: WallTime,
        restorePoint: WallTime,
        ends: [PartitionEnd]
    ) {
        self.timeline = timeline
        self.historyID = historyID
        self.at = at
        self.restorePoint = restorePoint
        self.ends = ends
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(timeline)
        writer.u64(historyID)
        writer.varint(at)
        writer.varint(restorePoint)
        writer.varint(ends.count)
        for end in ends {
            writer.u16(end.partition.raw)
            writer.varint(end.last.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        timeline = try reader.varint()
        historyID = try reader.u64()
        at = try reader.wallTime()
        restorePoint = try reader.wallTime()
        ends = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let partition = PartitionID(try reader.u16())
            ends.append(PartitionEnd(partition, LogIndex(try reader.varint())))
        }
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.restoration(timeline), RestorationRow(fact: self))
        // The cancellation of a shorter window may be among the entries that were not restored.
        let window = rows.keys.scheduledBackupWindow
        if let next = try rows[window], next.shortenedAt > restorePoint { rows.delete(window) }
    }
}

/// The stored record of one restore, keyed by timeline.
package struct RestorationRow: Row {
    package var fact: ClusterRestored
    package init(fact: ClusterRestored) { self.fact = fact }
    package func encode(into writer: inout ByteWriter) { fact.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        fact = try ClusterRestored(from: &reader)
    }
}

extension StateKeys {
    func restoration(_ timeline: UInt64) -> RowKey<RestorationRow> {
        RowKey(key(.restoration).u64(timeline))
    }
    var restorations: RowPrefix<RestorationRow> { RowPrefix(key(.restoration)) }
}

extension StateReader {
    /// Returns all restores, oldest first.
    package func restorations() throws -> [ClusterRestored] {
        var found: [ClusterRestored] = []
        try rows(keys.restorations) { _, row in
            found.append(row.fact)
            return true
        }
        return found
    }
}
