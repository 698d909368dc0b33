import MatrixModel
package import Primitives

extension ConfirmRefresh {
    /// The result is not stored, because the command is idempotent and a rejection here would block
    /// even read requests.
    package static var storesResult: Bool { false }

    /// Clients send several concurrent requests with a new token, and only one of them should be
    /// recorded.
    package var scopes: [ByteString] { ["renewals of \(userID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.token(tokenMAC), token.userID == userID else {
            return .rejected(.unknownToken())
        }
        guard RefreshGeneration.isLater(generation, than: token.refreshGeneration) else {
            return .repeated(.done, after: .zero)
        }
        let fact = TokensRefreshed(
            tokenMAC: tokenMAC,
            generation: generation,
            confirmedAt: context.now
        )
        return .append([.tokensRefreshed(fact)], .done)
    }
}
