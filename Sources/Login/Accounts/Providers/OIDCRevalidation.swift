import Configuration
import GatewayCore
package import Homeserver
package import IdentityProviders
package import MatrixModel
import Primitives
import Projections
import Queries

/// Records what providers return about their users, and locks the accounts that an OIDC provider
/// no longer confirms.
extension AccountService {
    /// Records that a provider has authenticated the user of an account. This also copies a changed
    /// display name to the profile, and removes a lock that OIDC revalidation set.
    package func confirm(
        _ identity: ExternalIdentity,
        of user: UserID,
        as externalUser: ExternalUser
    ) async throws {
        let previous = try await gateway.account(user)?.factors().status(of: identity)
        var name = externalUser.displayName ?? previous?.displayName
        // The LDAP sync needs no confirmations, so a routine LDAP login writes nothing.
        if identity.isLDAP, name == previous?.displayName { return }
        // A name that the user chose stays until the name at the provider changes.
        if let changed = name, let old = previous?.displayName, changed != old {
            do {
                try await setDisplayName(changed, of: user)
            } catch let error as MatrixError where error == .storageFull {
                // Administrators must be able to sign in. A later login copies the name.
                name = old
            }
        }
        let status = IdentityStatus(
            of: identity,
            confirmedAt: gateway.time,
            refreshToken: externalUser.refreshToken,
            displayName: name
        )
        try await store(status, of: user, replacing: nil)
        guard !identity.isLDAP, let account = try await gateway.account(user),
            account.locks.contains(.byOIDC), try isConfirmed(account) == true
        else { return }
        try await RoleDirectory(gateway).lock(user, for: .byOIDC, false)
    }

    func setDisplayName(_ name: String, of user: UserID) async throws {
        try await gateway.retryingOnConflict {
            guard let stored = try await gateway.account(user)?.storedProfile() else { return }
            var profile = stored.value
            profile.displayName = name
            guard profile != stored.value, profile.encoded.count <= Profile.bytesMax else { return }
            _ = try await gateway.perform(
                .setProfile(SetProfile(userID: user, profile, replacing: stored.index)),
                in: gateway.node.partition(of: user)
            )
        }
    }

    private func store(_ status: IdentityStatus, of user: UserID, replacing: WallTime?) async throws
    {
        let change = ChangeFactors(of: user, [.setIdentityStatus(status, replacing: replacing)])
        _ = try await gateway.perform(
            .changeFactors(change),
            in: gateway.node.partition(of: user)
        )
    }

    /// Returns the OIDC identities that decide whether an account stays unlocked.
    ///
    /// An identity that the user linked counts only if it is the account's first. Otherwise a user
    /// could keep the account after leaving the organisation by linking a private identity.
    fileprivate func decidingIdentities(in factors: Factors) -> [ExternalIdentity] {
        let configured = factors.identities.filter(LoginRules(gateway).isConfigured)
        let assigned = configured.filter { !factors.userLinks.contains($0) }
        return (assigned.isEmpty ? Array(configured.prefix(1)) : assigned).filter { !$0.isLDAP }
    }

    /// Returns the time at which an OIDC provider last confirmed the account, which is `.zero` if
    /// it refused the user. Returns nil if no OIDC provider decides about the account.
    private func lastConfirmation(of account: AccountView) throws -> WallTime? {
        let factors = try account.factors()
        return decidingIdentities(in: factors)
            .map { factors.status(of: $0)?.confirmedAt ?? account.createdAt }.max()
    }

    /// Returns whether the account's OIDC provider has confirmed it recently enough, or nil if no
    /// OIDC provider decides about the account.
    func isConfirmed(_ account: AccountView) throws -> Bool? {
        let lifetime = UInt64(gateway.settings.login.unconfirmedDaysMax) * millisecondsPerDay
        return try lastConfirmation(of: account).map {
            $0.adding(milliseconds: lifetime) > gateway.time
        }
    }

    /// Locks or unlocks an account according to its stored confirmations.
    ///
    /// - Throws: `MatrixError.lastOwner` if the account must stay unlocked for that reason.
    package func updateOIDCLock(of user: UserID) async throws {
        // The second round undoes a lock that raced with a sign-in.
        for _ in 0..<2 {
            guard let account = try await gateway.account(user), !account.isDeactivated,
                let isConfirmed = try isConfirmed(account),
                isConfirmed == account.locks.contains(.byOIDC)
            else { return }
            // A long outage must not lock the only owner who can log in without the provider.
            if !isConfirmed, try lastConfirmation(of: account) != WallTime.zero,
                try await isLastLocalOwner(account)
            {
                throw MatrixError.lastOwner
            }
            try await RoleDirectory(gateway).lock(user, for: .byOIDC, !isConfirmed)
        }
    }

    private func isLastLocalOwner(_ account: AccountView) async throws -> Bool {
        guard gateway.role(of: account.userID) == .owner, try account.hasPassword else {
            return false
        }
        for owner in try await RoleDirectory(gateway).holders(where: { $0 == .owner })
        where owner.userID != account.userID && owner.restriction == nil
            && gateway.reading.isReachable(owner.userID)
        {
            if try await gateway.account(owner.userID)?.hasPassword == true { return false }
        }
        return true
    }

    /// Redeems the stored refresh token of an identity and stores the result. It also withdraws a
    /// role that the user's groups no longer grant. Only a login grants or renews a role.
    fileprivate func revalidate(
        _ identity: ExternalIdentity,
        of user: UserID,
        at client: OpenIDClient
    ) async throws {
        guard let old = try await gateway.account(user)?.factors().status(of: identity),
            let token = old.refreshToken
        else { return }
        var new = old
        let holder = try RoleDirectory(gateway).localHolder(user)
        let hasGroupRole = holder.role != .user && holder.row.provider == identity.provider
        let result = try await client.revalidate(token, readsGroups: hasGroupRole)
        new.refreshToken = result?.token
        new.confirmedAt = new.refreshToken == nil ? .zero : gateway.time
        // To limit writes, an unchanged token is stored again only twice a day.
        let isRecent = new.confirmedAt.milliseconds(since: old.confirmedAt) < 12 * 3_600_000
        // A sign-in since the token was read takes precedence over this result.
        if new.refreshToken != token || !isRecent {
            try await store(new, of: user, replacing: old.confirmedAt)
        }
        guard let found = result?.user, found.subject == identity.subject,
            !(found.role.flatMap { Role(name: $0) } ?? .user).includes(holder.role)
        else { return }
        try await GroupRoles(gateway).syncGroupRole(identity.provider, giving: nil, to: user)
    }
}

/// The queries with which the periodic sync finds the accounts to lock and unlock.
extension AccountAdministration {
    /// The number of consecutive failures after which a provider is left alone until the next sync.
    private static let providerFailuresMax = 3

    /// Returns the active accounts for which `subjects` is not empty, and the accounts whose links
    /// cannot be read.
    func members(
        lockedBy reason: AccountLocks,
        subjects: (AccountView) throws -> [String]
    ) async throws -> (members: [ProviderSyncPlan.Member], skipped: [UserID]) {
        var (members, skipped): ([ProviderSyncPlan.Member], [UserID]) = ([], [])
        for account in try await list() where !account.isDeactivated {
            guard let found = try? subjects(account) else {
                skipped.append(account.userID)
                continue
            }
            guard !found.isEmpty else { continue }
            members.append(
                ProviderSyncPlan.Member(
                    userID: account.userID,
                    subjects: found,
                    isLocked: account.locks.contains(reason)
                )
            )
        }
        return (members, skipped)
    }

    /// Revalidates all OIDC users with their providers, and returns the accounts to lock and unlock.
    /// Only one node may call this at a time, because a refresh token may work only once.
    ///
    /// - Parameter continues: Returns false if no further requests may be sent.
    package func revalidateOIDCUsers(
        while continues: @Sendable () -> Bool = { true }
    ) async throws -> ProviderSyncPlan {
        let due = try await members(lockedBy: .byOIDC) {
            accounts.decidingIdentities(in: try $0.factors()).map(\.subject)
        }
        var failures: [ByteString: Int] = [:]
        var failure: String?
        // The random order prevents a few failing accounts from always hiding the same others.
        for user in due.members.map(\.userID).shuffled() where continues() {
            guard let factors = try? await gateway.account(user)?.factors() else { continue }
            for identity in accounts.decidingIdentities(in: factors) {
                let id = identity.provider
                guard let client = accounts.providers[id], client.provider.revalidates,
                    factors.status(of: identity)?.refreshToken != nil,
                    failures[ByteString(id), default: 0] < Self.providerFailuresMax
                else { continue }
                do {
                    try await accounts.revalidate(identity, of: user, at: client)
                    failures[ByteString(id)] = 0
                } catch let error as MatrixError where error == .changedMeanwhile {
                    continue
                } catch {
                    failures[ByteString(id), default: 0] += 1
                    failure = "provider \(id): " + ((error as? OpenIDFailure)?.reason ?? "\(error)")
                }
            }
        }
        var unconfirmed: Set<ByteString> = []
        let checked = try await members(lockedBy: .byOIDC) { account in
            guard gateway.reading.isReachable(account.userID),
                let isConfirmed = try accounts.isConfirmed(account)
            else { return [] }
            if !isConfirmed { unconfirmed.insert(ByteString(account.userID)) }
            return [account.userID.raw]
        }
        var plan = ProviderSyncPlan(of: checked.members, missing: unconfirmed)
        plan.skipped = checked.skipped
        plan.failure = failure
        return plan
    }
}
