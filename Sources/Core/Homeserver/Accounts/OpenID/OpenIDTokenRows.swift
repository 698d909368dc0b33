import Keyspace
package import MatrixModel
import Primitives
import Projections

extension StateKeys {
    func openIDTokens(_ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.openIDTokens).last(user))
    }
    var openIDTokens: RowPrefix<ExpiringNamesRow> { RowPrefix(key(.openIDTokens)) }
}

extension StateReader {
    /// They prove to services outside who somebody is, and open nothing here. Expired ones may be among them.
    package func openIDTokens(of user: UserID) throws -> [ExpiringName] {
        try self[keys.openIDTokens(user)]?.names ?? []
    }

    /// Users all of whose tokens have expired, among the next `count` after `user`: in a circle, so
    /// that everybody's turn comes.
    func usersOfExpiredOpenIDTokens(
        after user: UserID,
        at now: WallTime,
        among count: Int
    ) throws -> [UserID] {
        var found: [UserID] = []
        var left = count
        func look(
            from lower: RowKey<ExpiringNamesRow>? = nil,
            to upper: RowKey<ExpiringNamesRow>? = nil
        ) throws {
            try rows(keys.openIDTokens, from: lower, to: upper) { key, row in
                guard let other = key.last(as: UserID.self), other != user else { return true }
                if row.names.allSatisfy({ $0.expiresAt <= now }) { found.append(other) }
                left -= 1
                return left > 0
            }
        }
        try look(from: keys.openIDTokens(user))
        if left > 0 { try look(to: keys.openIDTokens(user)) }
        return found
    }
}
