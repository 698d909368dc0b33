import MatrixModel
package import Primitives
import Projections

/// A command that counts one requested email for a user or an address. It is rejected with
/// `M_LIMIT_EXCEEDED` after 3 messages within an hour or 10 within a day.
package struct ChargeEmail: CommandPayload {
    package static var kind: UInt8 { 185 }

    private static let limits: [(count: Int, milliseconds: UInt64)] = [
        (10, millisecondsPerDay), (3, 3_600_000),
    ]
    /// The number of following rows that one command deletes if they are outdated.
    private static let sweptMax = 16

    /// A keyed hash of the kind of email and of the user or the address.
    package var name: String

    package init(_ name: String) { self.name = name }

    package func encode(into writer: inout ByteWriter) { writer.string(name) }

    package init(from reader: inout ByteReader) throws(DecodeError) { name = try reader.string() }

    package var scopes: [ByteString] { ["email charges"] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let (rows, now) = (decider.rows, context.logTime)
        let (own, yesterday) = (
            rows.keys.emailCharges(name), now.subtracting(milliseconds: millisecondsPerDay)
        )
        let times = try (rows[own]?.times ?? []).filter { $0 > yesterday }
        for limit in Self.limits where times.count >= limit.count {
            let end = times[times.count - limit.count].adding(milliseconds: limit.milliseconds)
            guard end > now else { continue }
            let wait = Int64(clamping: end.milliseconds - now.milliseconds)
            return .rejected(.limitExceeded(retryAfterMilliseconds: wait))
        }
        var changes: [EmailCharged] = []
        var visited = 0
        try rows.rows(RowPrefix<EmailChargesRow>(rows.keys.key(.emailCharges)), from: own) {
            key,
            row in
            if row.times.allSatisfy({ $0 <= yesterday }), let other = key.last() {
                changes.append(EmailCharged(other, at: []))
            }
            visited += 1
            return visited < Self.sweptMax
        }
        changes.append(EmailCharged(name, at: times + [now]))
        return .append(changes.map(Fact.emailCharged), .done)
    }
}

/// The times of the recent requested emails for a user or an address, oldest first.
package struct EmailChargesRow: Row {
    package var times: [WallTime]

    package init(_ times: [WallTime]) { self.times = times }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(times.count)
        for time in times { writer.varint(time) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        times = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try reader.wallTime()
        }
    }
}

/// A fact that replaces an `EmailChargesRow`, or deletes the row if it is empty.
package struct EmailCharged: FactPayload {
    package static var kind: UInt8 { 185 }
    package var restoreRule: RestoreRule { .undo }

    package var name: String
    package var row: EmailChargesRow

    package init(_ name: String, at times: [WallTime]) {
        (self.name, row) = (name, EmailChargesRow(times))
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        row.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        row = try EmailChargesRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.emailCharges(name)
        if row.times.isEmpty { rows.delete(key) } else { rows.put(key, row) }
    }
}

extension StateKeys {
    fileprivate func emailCharges(_ name: String) -> RowKey<EmailChargesRow> {
        RowKey(key(.emailCharges).last(name))
    }
}
