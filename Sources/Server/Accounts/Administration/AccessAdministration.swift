import Encryption
import GatewayCore
import Homeserver
import Identity
import Keyspace
package import MatrixModel
import Primitives
import Providers
package import Reading

/// What the operator does about who gets in.
extension AccountAdministration {
    package static let invitationDays = 7
    private static let hour: UInt64 = 3_600 * 1_000

    /// A link by which somebody chooses a password for an account of this name, once.
    package func invite(
        _ name: String,
        isAdministrator: Bool,
        by maker: UserID? = nil
    ) async throws -> String {
        let user = try userID(name)
        guard try await gateway.account(user) == nil else {
            throw MatrixError(.userInUse, "User \(user) already exists.")
        }
        return try await link(
            PersonalLink(
                kind: .invitation,
                userID: user,
                isAdministrator: isAdministrator,
                passwordVersion: 0,
                maker: maker
            ),
            for: UInt64(Self.invitationDays) * 24 * Self.hour
        )
    }

    /// Removes an account's password and revokes its other credentials, as `resetCredentials` does.
    ///
    /// - Returns: A single-use link, valid for one hour, at which the user sets a new password. Returns
    ///   nil if the server has no login page; the caller must then set a password.
    package func rescue(_ name: String, by maker: UserID? = nil) async throws -> String? {
        let account = try await find(name)
        guard !account.isDeactivated else {
            throw MatrixError.notFound("This account is deactivated and cannot be recovered.")
        }
        try await resetCredentials(of: account, passwordHash: "")
        accounts.tell(account.userID, .rescued)
        guard gateway.settings.oauth != nil else { return nil }
        let rescued = try await find(name)
        return try await link(
            PersonalLink(
                kind: .rescue,
                userID: rescued.userID,
                isAdministrator: false,
                passwordVersion: rescued.passwordVersion,
                maker: maker
            ),
            for: Self.hour
        )
    }

    /// Locked people stay logged in, and can do nothing. Returns the account as it is then: a directory may have its own
    /// reason.
    package func lock(_ name: String, _ isLocked: Bool) async throws -> AccountView {
        let account = try await find(name)
        try await gateway.lock(account.userID, for: .byAdministrator, isLocked)
        return try await find(name)
    }

    /// Has somebody of another system open an account, or no longer. Returns the account as it is then.
    /// - Parameter subject: who they are there, by what never changes: `sub` of OpenID Connect, `entryUUID` of a directory.
    package func link(
        _ name: String,
        _ provider: String,
        _ subject: String,
        _ isLinked: Bool
    ) async throws -> AccountView {
        let account = try await find(name)
        let user = account.userID
        try MatrixError.checkKey(provider, "A provider name")
        let providers =
            accounts.providers.providers.map(\.id)
            + (accounts.directory == nil ? [] : [ForeignIdentity.directory])
        guard !isLinked || providers.contains(provider) else {
            throw MatrixError.invalidParam(
                "The provider \(provider) is not configured. Configured providers: "
                    + (providers.isEmpty ? "none" : providers.joined(separator: ", "))
            )
        }
        guard let person = ForeignPerson(subject: subject) else {
            throw MatrixError.invalidParam("The subject is not a valid OIDC or LDAP identifier.")
        }
        var identity = ForeignIdentity(provider: provider, subject: person.subject)
        if isLinked, identity.isOfDirectory { identity = try await known(identity) }
        // Without this check, a mistyped subject would appear to remove an intruder's link.
        let liftsLock = identity.isOfDirectory && account.locks.contains(.byDirectory)
        guard try isLinked || liftsLock || account.factors().identities.contains(identity) else {
            throw MatrixError.notFound(
                "\(user) has no such linked identity. Run `warbler user show` to list them."
            )
        }
        let change: (FactorChange) async throws -> Void = { [gateway] change in
            _ = try await gateway.perform(
                .changeFactors(ChangeFactors(of: user, [change])),
                in: gateway.node.map.partition(of: user)
            )
        }
        do {
            if isLinked {
                try await accounts.link(identity, to: user, byUser: false, by: change)
            } else {
                try await accounts.unlink(identity, from: user, by: change)
                // What the directory says is nothing to them any more.
                if identity.isOfDirectory { try await gateway.lock(user, byDirectory: false) }
            }
        } catch ForeignProblem.linked {
            throw MatrixError.invalidParam(
                """
                This identity is already linked to another account. Remove that link with \
                `warbler user unlink` first.
                """
            )
        }
        return try await find(name)
    }

    /// As the directory itself writes it: an identifier has many spellings.
    private func known(_ identity: ForeignIdentity) async throws(MatrixError) -> ForeignIdentity {
        let found: LDAPDirectory.Candidate?
        do throws(LDAPFailure) {
            found = try await accounts.directory?.find(knownBy: identity.subject)
        } catch {
            throw .unavailable("The LDAP lookup failed: \(error)")
        }
        guard let found else {
            throw .invalidParam(
                "No LDAP entry with this identifier matches `ldap.filter`."
            )
        }
        return ForeignIdentity(found.person)
    }

    private func link(
        _ link: PersonalLink,
        for milliseconds: UInt64
    ) async throws -> String {
        guard let oauth = gateway.settings.oauth else {
            throw MatrixError.invalidParam(
                """
                Cannot create the link, because the server has no login page. Set \
                `server.public_base_url` to an https URL.
                """
            )
        }
        var link = link
        if let maker = link.maker {
            link.makerRevocations = try await find(maker.raw).factors().revocationCount
        }
        let text = link.sealed(
            by: accounts.oauth.links,
            until: gateway.time.adding(milliseconds: milliseconds),
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        return oauth.issuer + "link?token=" + text
    }
}
