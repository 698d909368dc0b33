package import Primitives

extension IssueOpenIDToken {
    /// The maximum number of tokens for each user. A further token replaces the oldest, which has
    /// most likely been used, because services verify a token as soon as they receive it.
    package static let perUserMax = 32
    /// The number of other users to check for expired tokens. A few suffice, because each command
    /// adds at most one row.
    private static let sweepCount = 16

    /// A single scope for all users, because the command also changes the rows of other users.
    static let scope: ByteString = "OpenID tokens"
    package var scopes: [ByteString] { [Self.scope] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = context.now
        let unexpiredTokens = try decider.rows.openIDTokens(of: userID).unexpired(at: now)
        let tokens = unexpiredTokens.suffix(Self.perUserMax - 1) + [token]
        let expired = try decider.rows.usersOfExpiredOpenIDTokens(
            after: userID,
            at: now,
            among: Self.sweepCount
        )
        return .append(
            [.openIDTokensSet(OpenIDTokensSet(userID: userID, tokens: Array(tokens)))]
                + expired.map { .openIDTokensSet(OpenIDTokensSet(userID: $0, tokens: [])) },
            .done
        )
    }
}
