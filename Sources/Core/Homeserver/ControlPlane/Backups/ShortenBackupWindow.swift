import MatrixModel
package import Primitives
import Projections

/// A fact that schedules a shorter backup window. The next `BackupWindowSet` cancels it.
package struct BackupWindowScheduled: FactPayload {
    package static var kind: UInt8 { 247 }
    package var restoreRule: RestoreRule { .undo }
    /// The window that applies from its `shortenedAt` onwards.
    package var row: BackupWindowRow

    package init(_ row: BackupWindowRow) { self.row = row }

    package func encode(into writer: inout ByteWriter) { row.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try BackupWindowRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.scheduledBackupWindow, row)
    }
}

/// A command that shortens the backup window after a delay. It replaces any change that is still
/// waiting.
package struct ShortenBackupWindow: CommandPayload {
    package var days: UInt64
    package var delayMilliseconds: UInt64

    package init(days: UInt64, delayMilliseconds: UInt64) {
        self.days = days
        self.delayMilliseconds = delayMilliseconds
    }

    package static var kind: UInt8 { 247 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(days)
        writer.varint(delayMilliseconds)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        days = try reader.varint()
        delayMilliseconds = try reader.varint()
    }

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
