import Keyspace
package import Primitives
package import Projections

/// The cluster went on from a backup, or from what was left of it: a new incarnation began. What followed these records
/// in others is no part of it.
package struct ClusterRestored: FactPayload {
    package static var kind: UInt8 { 94 }
    package static var retention: Retention { .kept }

    /// The one that began.
    package var incarnation: UInt64
    /// Drawn for it: two servers may go on from the same backup, and both begin the same incarnation.
    package var history: UInt64
    package var at: WallTime
    /// The point in time up to which the restored data is complete.
    package var moment: WallTime
    /// The last record of each partition that was taken over, in order.
    package var ends: [PartitionEnd]

    package struct PartitionEnd: Hashable, Sendable {
        package var partition: PartitionID
        package var last: LogIndex
        package init(_ partition: PartitionID, _ last: LogIndex) {
            self.partition = partition
            self.last = last
        }
    }

    package init(
        incarnation: UInt64,
        history: UInt64,
        at: WallTime,
        moment: WallTime,
        ends: [PartitionEnd]
    ) {
        self.incarnation = incarnation
        self.history = history
        self.at = at
        self.moment = moment
        self.ends = ends
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(incarnation)
        writer.u64(history)
        writer.varint(at)
        writer.varint(moment)
        writer.varint(ends.count)
        for end in ends {
            writer.u16(end.partition.raw)
            writer.varint(end.last.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        incarnation = try reader.varint()
        history = try reader.u64()
        at = try reader.wallTime()
        moment = try reader.wallTime()
        ends = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let partition = PartitionID(try reader.u16())
            ends.append(PartitionEnd(partition, LogIndex(try reader.varint())))
        }
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.restoration(incarnation), RestorationRow(fact: self))
    }
}

package struct RestorationRow: Row {
    package var fact: ClusterRestored
    package init(fact: ClusterRestored) { self.fact = fact }
    package func encode(into writer: inout ByteWriter) { fact.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        fact = try ClusterRestored(from: &reader)
    }
}

extension StateKeys {
    func restoration(_ incarnation: UInt64) -> RowKey<RestorationRow> {
        RowKey(key(.restoration).u64(incarnation))
    }
    var restorations: RowPrefix<RestorationRow> { RowPrefix(key(.restoration)) }
}

extension StateReader {
    /// All of them, the earliest first.
    package func restorations() throws -> [ClusterRestored] {
        var found: [ClusterRestored] = []
        try rows(keys.restorations) { _, row in
            found.append(row.fact)
            return true
        }
        return found
    }
}
