import GatewayCore
package import Homeserver
import Identity
import Keyspace
package import MatrixModel
import Primitives
package import Providers
package import Reading

/// Why somebody whom another system knows is not let in here.
package enum ForeignProblem: String, Error, Sendable {
    /// There is an account of the name that they wish for, and nobody says that it is theirs.
    case taken
    /// They have no account here, and get none by themselves.
    case unknown
    /// They open somebody else's account here already.
    case linked
}

/// Accounts that people of other systems open: known by who they are there, never by a name or an address.
extension AccountService {
    /// Nil where they have none.
    package func account(of identity: ForeignIdentity) async throws -> AccountView? {
        guard let user = try await owner(of: identity),
            let account = try await gateway.account(user),
            !account.isDeactivated, try account.factors().identities.contains(identity)
        else { return nil }
        return account
    }

    /// Theirs, or a new one of the name that they wish for.
    package func account(
        of identity: ForeignIdentity,
        making person: ForeignPerson?
    ) async throws -> AccountView {
        if let account = try await account(of: identity) { return account }
        guard let person, let user = userID(wishedBy: person) else { throw ForeignProblem.unknown }
        guard try await gateway.account(user) == nil else { throw ForeignProblem.taken }
        try await note(identity, opens: user)
        let create = CreateForeignAccount(
            userID: user,
            for: identity,
            displayName: person.displayName
        )
        do throws(MatrixError) {
            _ = try await gateway.perform(
                .createForeignAccount(create),
                in: gateway.node.map.partition(of: user)
            )
        } catch {
            // Somebody was faster: themselves, perhaps, in another window.
            guard error.code == .userInUse else { throw error }
        }
        guard let account = try await account(of: identity) else { throw ForeignProblem.taken }
        return account
    }

    /// Has somebody elsewhere open an account from here on.
    /// - Parameters:
    ///   - byUser: Whether the account's user adds the link, as opposed to an administrator.
    ///   - change: records it in the account itself.
    package func link(
        _ identity: ForeignIdentity,
        to user: UserID,
        byUser: Bool,
        by change: (FactorChange) async throws -> Void
    ) async throws {
        if let account = try await account(of: identity) {
            guard account.userID == user else { throw ForeignProblem.linked }
            return
        }
        try await note(identity, opens: user)
        try await change(.link(identity, byUser: byUser))
    }

    package func unlink(
        _ identity: ForeignIdentity,
        from user: UserID,
        by change: (FactorChange) async throws -> Void
    ) async throws {
        // Or one person would collect accounts that have their role.
        if try await account(of: identity)?.userID == user {
            try await gateway.follow(identity.provider, giving: nil, to: user)
        }
        try await change(.unlink(identity))
        // The row opens nothing by itself, and `noteMove` needs it.
        if try await gateway.everHadRole(user) { return }
        if try await owner(of: identity) == user { try await note(identity, opens: nil) }
    }

    private func owner(of identity: ForeignIdentity) async throws -> UserID? {
        let name = oauth.foreigners.name(of: identity.subject, at: identity.provider)
        return try await gateway.reading.latest([ByteString(name)]).foreignAccount(name)
    }

    private func note(_ identity: ForeignIdentity, opens user: UserID?) async throws {
        let name = oauth.foreigners.name(of: identity.subject, at: identity.provider)
        let basis = try await gateway.reading.latest([ByteString(name)]).foreignAccount(name)
        if let basis, let user { try await gateway.noteMove(from: basis, to: user) }
        _ = try await gateway.perform(
            .setForeignAccount(SetForeignAccount(name, userID: user, basis: basis)),
            in: gateway.node.map.partition(of: name)
        )
    }

    /// Of a name that is an address, what stands before the `@`. Nil where nobody can be called so.
    private func userID(wishedBy person: ForeignPerson) -> UserID? {
        let wish = (person.name ?? "").prefix { $0 != "@" }.lowercased()
        return UserID(new: wish, on: ServerName(trusted: gateway.settings.serverName))
    }
}
