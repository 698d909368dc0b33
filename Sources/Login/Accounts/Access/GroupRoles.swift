import AuditLog
import Commands
package import GatewayCore
import Homeserver
import IdentityProviders
package import MatrixModel
import Primitives
import Queries

/// Roles that are granted through a provider's groups. Group sync does not change roles that were
/// assigned or removed manually.
package struct GroupRoles: Sendable {
    private let commands: CommandClient
    private let roles: RoleDirectory

    package init(_ gateway: Gateway) {
        commands = gateway.commands
        roles = RoleDirectory(gateway)
    }

    /// The lifetime of a privileged role from an OIDC provider. The provider reports groups only at
    /// login, which a user who was removed from the group could otherwise avoid.
    private static let groupRoleLifetimeMilliseconds = millisecondsPerDay

    func everHadRole(_ user: UserID) async throws -> Bool {
        let row = try await commands.reading.latestAccess().roleRow(of: user)
        return row.roleGeneration > 0
    }

    /// Records the earlier account as a provisioner of the account to which an external identity
    /// moves. The new account then cannot act as the second approver for the earlier account or for
    /// accounts that it controls.
    func recordIdentityMove(from earlier: UserID, to user: UserID) async throws {
        guard earlier != user, try await everHadRole(earlier) else { return }
        try await commands.retryingOnConflict {
            let next = try await roles.holder(user)
            var row = next.row
            try row.add(provisioner: earlier, at: commands.time)
            // The earlier account's provisioners can no longer approve for this account either.
            row.hasRemovedApprover = true
            try await roles.updateRoleMetadata(SetRole(next, to: row))
        }
    }

    /// Returns whether every provisioner of an account has all permissions of a role.
    func provisioners(of row: RoleRow, include role: Role) -> Bool {
        !row.hasFullProvisionerList
            && row.provisioners.allSatisfy {
                ($0.serviceTokenRole ?? roles.role(of: $0)).includes(role)
            }
    }

    /// Returns whether a login in a multi-region cluster can continue without the home region. During
    /// a network cut, a promotion waits for the next login, but a demotion must not be skipped.
    private func canSkipSync(
        _ provider: String,
        giving role: Role,
        to user: UserID
    ) async throws -> Bool {
        guard commands.reading.readsLocally else { return false }
        try await commands.reading.refreshControl()
        let holder = try roles.localHolder(user)
        if holder.role != .user, holder.row.provider != provider { return true }
        if commands.reading.isUnreachable(.control) { return role.includes(holder.role) }
        return role == holder.role && (!role.isPrivileged || provider == ExternalIdentity.directory)
    }

    /// Updates a user's role from the groups at a provider.
    ///
    /// - Parameter name: The name of the role that the groups grant, or nil if they grant none.
    package func syncGroupRole(
        _ provider: String,
        giving name: String?,
        to user: UserID
    ) async throws {
        if try await canSkipSync(
            provider,
            giving: name.flatMap { Role(name: $0) } ?? .user,
            to: user
        ) {
            return
        }
        try await commands.retryingOnConflict {
            let holder = try await roles.holder(user)
            var row = holder.row
            let isFree = holder.role == .user && (row.role == nil || !row.provider.isEmpty)
            guard isFree || row.provider == provider else { return }
            var role = name.flatMap { Role(name: $0) } ?? .user
            if role.isPrivileged,
                try await commands.account(user, .confirmedIfReachable)?.kind.isExternal == true
            {
                role = .user
            }
            // A provisioner who set the account's password or linked it would otherwise gain the
            // higher role too.
            if !holder.role.includes(role), !provisioners(of: row, include: role) { role = .user }
            if !holder.role.includes(role) { row.provisionedAt = commands.time }
            let lapses = role.isPrivileged && provider != ExternalIdentity.directory
            row.role = role
            row.provider = provider
            row.expiresAt =
                lapses
                ? commands.time.adding(milliseconds: Self.groupRoleLifetimeMilliseconds) : .zero
            let change = SetRole(holder, to: row)
            if role != holder.role {
                let event = AuditEvent(
                    "role.sync",
                    subject: ByteString(user),
                    details: [AuditDetail("provider", provider)]
                )
                _ = try await AuditScope.recording(event) {
                    try await commands.perform(.setRole(change), in: .control)
                }
            } else if lapses {
                try await roles.updateRoleMetadata(change)
            }
        }
    }
}

extension AccountAdministration {
    /// Queries the LDAP groups of all users whose role comes from LDAP, and updates their roles.
    ///
    /// - Parameter held: The missing users whose lock waits for a confirmation.
    package func syncLDAPGroups(except held: Set<UserID>) async throws {
        guard let directory = accounts.ldap else { return }
        let holders = try await RoleDirectory(gateway).holders { $0 != .user }
        for holder in holders
        where holder.row.provider == ExternalIdentity.directory && !held.contains(holder.userID) {
            // `ldapMembers` reports an unreadable account, which must not stop the sync.
            let account = try? await gateway.account(holder.userID, .confirmedIfReachable)
            guard let factors = try? account?.factors() else { continue }
            let known = factors.identities.filter(\.isLDAP)
            let role = try await directory.role(of: known.map(\.subject))
            try await GroupRoles(gateway).syncGroupRole(
                ExternalIdentity.directory,
                giving: role,
                to: holder.userID
            )
        }
    }
}
