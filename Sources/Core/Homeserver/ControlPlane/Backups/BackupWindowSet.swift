package import Primitives
package import Projections

/// The length of the backup window, which applies to all backup targets.
package struct BackupWindowRow: Row {
    package static let defaultDays: UInt64 = 30
    package static let allowedDays: ClosedRange<UInt64> = 1...36_500

    package var days: UInt64
    /// The time at which a shorter window last took effect, or zero.
    package var shortenedAt: WallTime

    package init(days: UInt64 = defaultDays, shortenedAt: WallTime = .zero) {
        self.days = days
        self.shortenedAt = shortenedAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(days)
        writer.varint(shortenedAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        days = try reader.varint()
        shortenedAt = try reader.wallTime()
    }
}

/// A fact that records a change of the backup window.
package struct BackupWindowSet: FactPayload {
    package static var kind: UInt8 { 246 }
    package var restoreRule: RestoreRule { .undo }
    package var row: BackupWindowRow

    package init(_ row: BackupWindowRow) { self.row = row }

    package func encode(into writer: inout ByteWriter) { row.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try BackupWindowRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.backupWindow, row)
        rows.delete(rows.keys.scheduledBackupWindow)
    }
}

extension StateKeys {
    var backupWindow: RowKey<BackupWindowRow> { RowKey(key(.backupWindow)) }
    var scheduledBackupWindow: RowKey<BackupWindowRow> { RowKey(key(.backupWindow).u16(1)) }
}

extension StateReader {
    /// Returns the backup window that applies at `now`. Call it on the control partition.
    package func backupWindow(at now: WallTime) throws -> BackupWindowRow {
        if let next = try scheduledBackupWindow(), next.shortenedAt <= now { return next }
        return try self[keys.backupWindow] ?? BackupWindowRow()
    }

    /// Returns the last change of the window if it was delayed. It may have taken effect since.
    package func scheduledBackupWindow() throws -> BackupWindowRow? {
        try self[keys.scheduledBackupWindow]
    }
}
