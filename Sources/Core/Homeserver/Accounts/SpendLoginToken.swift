import MatrixModel
package import Primitives

extension SpendLoginToken {
    static let scopes: [ByteString] = ["login tokens"]

    package var scopes: [ByteString] { Self.scopes + (device?.scopes ?? []) }

    package var account: ByteString? { device.map { ByteString($0.userID) } }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.loginToken(tokenMAC),
            token.expiresAt > context.now,
            try decider.passwordVersion(of: token.userID) == token.passwordVersion,
            device == nil || device?.userID == token.userID
        else {
            return .rejected(
                .forbidden("Invalid login token. The token has expired or has already been used.")
            )
        }
        let spent = Fact.loginTokenSpent(
            LoginTokenSpent(userID: token.userID, tokenMAC: tokenMAC)
        )
        guard let device else { return .append([spent], .text(token.userID.raw)) }
        let decision = try device.decide(in: &decider, context)
        guard case .append(let added, _) = decision else { return decision }
        return .append([spent] + added, .text(token.userID.raw))
    }
}
