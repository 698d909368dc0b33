package import Primitives

extension IssueLoginToken {
    package var scopes: [ByteString] { SpendLoginToken.scopes + [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let fact = LoginTokenIssued(
            userID: userID,
            tokenMAC: tokenMAC,
            expiresAt: expiresAt,
            passwordVersion: try decider.passwordVersion(of: userID)
        )
        return .append([.loginTokenIssued(fact)], .done)
    }
}
