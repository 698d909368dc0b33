package import Primitives
package import Projections

/// The result of a restore drill, which is a trial restore of a backup.
package struct BackupDrill: Hashable, Sendable {
    package var beganAt: WallTime
    package var milliseconds: UInt64
    /// The point in time at which the restored data ends.
    package var restorePoint: WallTime
    package var entries: UInt64
    /// The number of rows that were replayed from the log entries and match the live state store.
    package var rows: UInt64
    /// The number of messages that were decrypted.
    package var messages: UInt64
    /// The number of partitions for which there was enough space.
    package var partitions: UInt16
    /// The first partition that was skipped for lack of space, or 0 if there was none. The next
    /// drill starts with it.
    package var firstSkippedPartition: UInt16
    /// The error message, which is empty if the drill succeeded.
    package var errorMessage: String

    package static let errorMessageBytesMax = 1_024

    package init(
        beganAt: WallTime,
        milliseconds: UInt64 = 0,
        restorePoint: WallTime = .zero,
        entries: UInt64 = 0,
        rows: UInt64 = 0,
        messages: UInt64 = 0,
        partitions: UInt16 = 0,
        firstSkippedPartition: UInt16 = 0,
        errorMessage: String = ""
    ) {
        self.beganAt = beganAt
        self.milliseconds = milliseconds
        self.restorePoint = restorePoint
        self.entries = entries
        self.rows = rows
        self.messages = messages
        self.partitions = partitions
        self.firstSkippedPartition = firstSkippedPartition
        self.errorMessage = errorMessage
    }

    package var succeeded: Bool { errorMessage.isEmpty }

    func encode(into writer: inout ByteWriter) {
        writer.varint(beganAt)
        writer.varint(milliseconds)
        writer.varint(restorePoint)
        writer.varint(entries)
        writer.varint(rows)
        writer.varint(messages)
        writer.u16(partitions)
        writer.u16(firstSkippedPartition)
        writer.string(errorMessage)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        beganAt = try reader.wallTime()
        milliseconds = try reader.varint()
        restorePoint = try reader.wallTime()
        entries = try reader.varint()
        rows = try reader.varint()
        messages = try reader.varint()
        partitions = try reader.u16()
        firstSkippedPartition = try reader.u16()
        errorMessage = try reader.string()
    }
}

/// The key with which a restore drill decrypted the backup.
package enum DrillKind: UInt8, Sendable, CaseIterable {
    /// The servers' key, which decrypts the log entries but not the backed-up keys.
    case servers = 1
    /// The recovery key, which decrypts everything, as in a real disaster recovery.
    case recovery = 2
}

/// The stored result of the latest restore drill of one kind for one target.
package struct BackupDrillRow: Row {
    package var drill: BackupDrill
    package init(drill: BackupDrill) { self.drill = drill }
    package func encode(into writer: inout ByteWriter) { drill.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        drill = try BackupDrill(from: &reader)
    }
}

/// The drills of one kind and target that preceded the latest one, newest first.
package struct EarlierDrillsRow: Row {
    static let countMax = 19

    package var drills: [BackupDrill]

    package init(drills: [BackupDrill]) { self.drills = drills }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(UInt8(drills.count))
        for drill in drills { drill.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        drills = []
        for _ in 0..<(try reader.u8()) { drills.append(try BackupDrill(from: &reader)) }
    }
}

extension StateKeys {
    func earlierDrills(_ kind: DrillKind, _ target: String) -> RowKey<EarlierDrillsRow> {
        RowKey(key(.earlierDrills).u16(UInt16(kind.rawValue)).last(target))
    }

    func backupDrill(_ kind: DrillKind, _ target: String) -> RowKey<BackupDrillRow> {
        RowKey(key(.backupDrill).u16(UInt16(kind.rawValue)).last(target))
    }
}

extension StateReader {
    /// Returns the latest drill of this kind for `target`.
    package func backupDrill(_ kind: DrillKind, of target: String) throws -> BackupDrill? {
        try self[keys.backupDrill(kind, target)]?.drill
    }

    /// Returns the last 20 drills of this kind for `target`, newest first.
    package func backupDrills(_ kind: DrillKind, of target: String) throws -> [BackupDrill] {
        guard let latest = try backupDrill(kind, of: target) else { return [] }
        return [latest] + (try self[keys.earlierDrills(kind, target)]?.drills ?? [])
    }
}

/// A fact that records the result of a restore drill for a backup target.
package struct BackupDrilled: FactPayload {
    package static var kind: UInt8 { 93 }
    package var restoreRule: RestoreRule { .undo }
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

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let previous = try rows[rows.keys.backupDrill(key, target)]?.drill {
            let history = rows.keys.earlierDrills(key, target)
            let earlier = try rows[history]?.drills ?? []
            let kept = ([previous] + earlier).prefix(EarlierDrillsRow.countMax)
            rows.put(history, EarlierDrillsRow(drills: Array(kept)))
        }
        rows.put(rows.keys.backupDrill(key, target), BackupDrillRow(drill: drill))
    }
}
