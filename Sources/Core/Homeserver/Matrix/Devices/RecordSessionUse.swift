import MatrixModel
package import Primitives

extension RecordSessionUse {
    /// The result is not stored, because the command is safe to repeat and a full disk must not log
    /// users out.
    package static var storesResult: Bool { false }

    package var scopes: [ByteString] { ["renewals of \(userID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.token(tokenMAC), token.userID == userID else {
            return .rejected(.unknownToken())
        }
        var history = token.refreshHistory
        if let exchange {
            history.record(exchange, latestUsed: token.refreshGeneration, now: context.now)
        }
        let fact = SessionUsed(tokenMAC: tokenMAC, usedAt: context.now, refreshHistory: history)
        return .append([.sessionUsed(fact)], .done)
    }
}

extension SessionUsed {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // The row is absent if the device was logged out in the meantime.
        try rows.change(rows.keys.accessToken(tokenMAC)) {
            $0.usedAt = usedAt
            $0.refreshHistory = refreshHistory
        }
    }
}
