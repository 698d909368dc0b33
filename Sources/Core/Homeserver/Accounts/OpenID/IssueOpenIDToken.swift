package import MatrixModel
package import Primitives

/// A command that stores a new OpenID token for a user and deletes expired tokens.
///
/// It also deletes the expired tokens of a few other users, so that the tokens of users who never
/// return are eventually removed.
package struct IssueOpenIDToken: UserCommand {
    /// The maximum number of tokens for each user. A further token replaces the oldest, which has
    /// most likely been used, because services verify a token as soon as they receive it.
    package static let perUserMax = 32
    /// The number of other users to check for expired tokens. A few suffice, because each command
    /// adds at most one row.
    private static let sweepCount = 16

    package var userID: UserID
    /// The MAC and expiry of the token.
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
