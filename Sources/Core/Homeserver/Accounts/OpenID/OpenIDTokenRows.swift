package import MatrixModel
import Primitives
import Projections

/// The state store rows that hold users' OpenID tokens.
extension StateKeys {
    func openIDTokens(_ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.openIDTokens).last(user))
    }
    var openIDTokens: RowPrefix<ExpiringNamesRow> { RowPrefix(key(.openIDTokens)) }
}

extension StateReader {
    /// Returns a user's OpenID tokens, possibly including expired ones. They prove the user's
    /// identity to external services and grant no access to this server.
    package func openIDTokens(of user: UserID) throws -> [ExpiringName] {
        try self[keys.openIDTokens(user)]?.names ?? []
    }

    /// Returns those of the next `count` users after `user` whose tokens have all expired. The scan
    /// wraps around, so that every user is eventually checked.
    func usersOfExpiredOpenIDTokens(
        after user: UserID,
        at now: WallTime,
        among count: Int
    ) throws -> [UserID] {
        var found: [UserID] = []
        var remaining = count
        func scan(
            from lower: RowKey<ExpiringNamesRow>? = nil,
            to upper: RowKey<ExpiringNamesRow>? = nil
        ) throws {
            try rows(keys.openIDTokens, from: lower, to: upper) { key, row in
                guard let other = key.last(as: UserID.self), other != user else { return true }
                if row.names.allSatisfy({ $0.expiresAt <= now }) { found.append(other) }
                remaining -= 1
                return remaining > 0
            }
        }
        try scan(from: keys.openIDTokens(user))
        if remaining > 0 { try scan(to: keys.openIDTokens(user)) }
        return found
    }
}
