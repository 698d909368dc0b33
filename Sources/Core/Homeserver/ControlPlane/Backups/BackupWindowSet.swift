package import Primitives
package import Projections

extension BackupWindowRow {
    package static let defaultDays: UInt64 = 30
    package static let allowedDays: ClosedRange<UInt64> = 1...36_500
}

extension BackupWindowSet {
    package var restoreRule: RestoreRule { .undo }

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
