import MatrixModel
package import Primitives

extension BackupWindowScheduled {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.scheduledBackupWindow, row)
    }
}

extension ShortenBackupWindow {
    package var scopes: [ByteString] { ["backups"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard BackupWindowRow.allowedDays.contains(days) else { return .invalidBackupWindow }
        var current = try decider.rows.backupWindow(at: context.now)
        // A change can shorten the window of an earlier timeline and lengthen the current one.
        current.days = max(current.days, days)
        let time = context.now.adding(milliseconds: delayMilliseconds)
        let next = BackupWindowScheduled(BackupWindowRow(days: days, shortenedAt: time))
        return .append(
            [.backupWindowSet(BackupWindowSet(current)), .backupWindowScheduled(next)],
            .done
        )
    }
}
