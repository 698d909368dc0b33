import Keyspace
package import Primitives
package import Projections

/// What came of a drill: a backup was restored for practice.
package struct BackupDrill: Hashable, Sendable {
    package var beganAt: WallTime
    package var milliseconds: UInt64
    /// The point in time at which the restored data ends.
    package var moment: WallTime
    package var records: UInt64
    /// Rows that were folded from the records and are what the server serves.
    package var rows: UInt64
    /// Messages that were opened.
    package var messages: UInt64
    /// How many partitions there was room for.
    package var partitions: UInt16
    /// The first one that there was no room for; 0 for none. The next drill begins with it.
    package var left: UInt16
    /// Empty where all was as it should be.
    package var trouble: String

    package static let troubleBytesMax = 1_024

    package init(
        beganAt: WallTime,
        milliseconds: UInt64 = 0,
        moment: WallTime = .zero,
        records: UInt64 = 0,
        rows: UInt64 = 0,
        messages: UInt64 = 0,
        partitions: UInt16 = 0,
        left: UInt16 = 0,
        trouble: String = ""
    ) {
        self.beganAt = beganAt
        self.milliseconds = milliseconds
        self.moment = moment
        self.records = records
        self.rows = rows
        self.messages = messages
        self.partitions = partitions
        self.left = left
        self.trouble = trouble
    }

    package var isGood: Bool { trouble.isEmpty }

    func encode(into writer: inout ByteWriter) {
        writer.varint(beganAt)
        writer.varint(milliseconds)
        writer.varint(moment)
        writer.varint(records)
        writer.varint(rows)
        writer.varint(messages)
        writer.u16(partitions)
        writer.u16(left)
        writer.string(trouble)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        beganAt = try reader.wallTime()
        milliseconds = try reader.varint()
        moment = try reader.wallTime()
        records = try reader.varint()
        rows = try reader.varint()
        messages = try reader.varint()
        partitions = try reader.u16()
        left = try reader.u16()
        trouble = try reader.string()
    }
}

/// With which key a backup was opened.
package enum DrillKind: UInt8, Sendable, CaseIterable {
    /// The servers': it opens the records and not the keys that are backed up.
    case servers = 1
    /// The recovery key, which opens everything, as on the worst day.
    case recovery = 2
}

package struct BackupDrillRow: Row {
    package var drill: BackupDrill
    package init(drill: BackupDrill) { self.drill = drill }
    package func encode(into writer: inout ByteWriter) { drill.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        drill = try BackupDrill(from: &reader)
    }
}

extension StateKeys {
    func backupDrill(_ kind: DrillKind, _ target: String) -> RowKey<BackupDrillRow> {
        RowKey(key(.backupDrill).u16(UInt16(kind.rawValue)).last(target))
    }
}

extension StateReader {
    /// The last one of a target.
    package func backupDrill(_ kind: DrillKind, of target: String) throws -> BackupDrill? {
        try self[keys.backupDrill(kind, target)]?.drill
    }
}

/// A drill of a target ended.
package struct BackupDrilled: FactPayload {
    package static var kind: UInt8 { 93 }
    package static var retention: Retention { .kept }
    package var target: String
    package var key: DrillKind
    package var drill: BackupDrill

    package init(target: String, key: DrillKind, drill: BackupDrill) {
        self.target = target
        self.key = key
        self.drill = drill
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(target)
        writer.u8(key.rawValue)
        drill.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        target = try reader.string()
        let raw = try reader.u8()
        guard let key = DrillKind(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        self.key = key
        drill = try BackupDrill(from: &reader)
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.backupDrill(key, target), BackupDrillRow(drill: drill))
    }
}
