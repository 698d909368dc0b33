package import MatrixModel
package import Primitives

/// Keeps a new OpenID token of a user, and forgets what has expired: the user's own, and those of a
/// few others, so that nothing stays for ever where somebody never comes back.
package struct IssueOpenIDToken: CommandPayload {
    /// Of one user. One more takes the place of the oldest, which has most likely been asked about:
    /// services do so as soon as they are given one.
    package static let perUserMax = 32
    /// Each new token adds one user's row at most, so a few looked at are enough.
    private static let othersLookedAt = 16

    package var userID: UserID
    /// Its MAC.
    package var token: ExpiringName
    package init(userID: UserID, token: ExpiringName) {
        self.userID = userID
        self.token = token
    }

    package static var kind: UInt8 { 32 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        token.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        token = try ExpiringName(from: &reader)
    }

    /// One for all users, since it changes rows of others.
    static let scope: ByteString = "OpenID tokens"
    package var scopes: [ByteString] { [Self.scope] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = context.now
        let alive = try decider.rows.openIDTokens(of: userID).alive(at: now)
        let tokens = alive.suffix(Self.perUserMax - 1) + [token]
        let expired = try decider.rows.usersOfExpiredOpenIDTokens(
            after: userID,
            at: now,
            among: Self.othersLookedAt
        )
        return .append(
            [.openIDTokensSet(OpenIDTokensSet(userID: userID, tokens: Array(tokens)))]
                + expired.map { .openIDTokensSet(OpenIDTokensSet(userID: $0, tokens: [])) },
            .done
        )
    }
}
