package import Projections

extension BackupDrill {
    package static let errorMessageBytesMax = 1_024

    package var succeeded: Bool { errorMessage.isEmpty }
}

/// The key with which a restore drill decrypted the backup.
package enum DrillKind: UInt8, Sendable, CaseIterable {
    /// The servers' key, which decrypts the log entries but not the backed-up keys.
    case servers = 1
    /// The recovery key, which decrypts everything, as in a real disaster recovery.
    case recovery = 2
}

extension EarlierDrillsRow {
    static let countMax = 19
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

extension BackupDrilled {
    package var restoreRule: RestoreRule { .undo }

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
