import MatrixModel
package import Primitives
import Projections

/// A command that sets the number of days for which every point in time can be restored. It
/// takes effect at once, and cancels a `ShortenBackupWindow` that is still waiting.
package struct SetBackupWindow: CommandPayload {
    package var days: UInt64
    /// Whether the administrator has confirmed that the change may delete backups.
    package var mayShorten: Bool

    package init(days: UInt64, mayShorten: Bool) {
        self.days = days
        self.mayShorten = mayShorten
    }

    package static var kind: UInt8 { 246 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(days)
        writer.bool(mayShorten)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        days = try reader.varint()
        mayShorten = try reader.bool()
    }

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
