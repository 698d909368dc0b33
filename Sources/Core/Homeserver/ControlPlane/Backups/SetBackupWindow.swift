import MatrixModel
package import Primitives

extension SetBackupWindow {
    package var scopes: [ByteString] { ["backups"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard BackupWindowRow.allowedDays.contains(days) else { return .invalidBackupWindow }
        let old = try decider.rows.backupWindow(at: context.now)
        guard mayShorten || days >= old.days else {
            return .rejected(
                .invalidParam(
                    "The change shortens the backup window, but was not confirmed. Run "
                        + "`warbler backup keep` again to see what it deletes."
                )
            )
        }
        let row = BackupWindowRow(
            days: days,
            shortenedAt: mayShorten ? context.now : old.shortenedAt
        )
        return .append([.backupWindowSet(BackupWindowSet(row))], .done)
    }
}

extension Decision {
    /// The rejection of a length outside `BackupWindowRow.allowedDays`.
    static var invalidBackupWindow: Decision {
        .rejected(.invalidParam("The backup window must be 1 to 36,500 days long"))
    }
}
