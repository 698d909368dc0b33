import MatrixModel
package import Primitives
import Projections

extension ChargeEmail {
    private static let limits: [(count: Int, milliseconds: UInt64)] = [
        (10, millisecondsPerDay), (3, 3_600_000),
    ]
    /// The number of following rows that one command deletes if they are outdated.
    private static let sweptMax = 16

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

extension EmailCharged {
    package var restoreRule: RestoreRule { .undo }

    package init(_ name: String, at times: [WallTime]) {
        (self.name, row) = (name, EmailChargesRow(times))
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
