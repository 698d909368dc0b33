package import Homeserver
import Keyspace
package import MatrixModel
import Primitives
import Providers
import Reading

extension Gateway {
    /// From memory, as this node has it: cheap enough for every request.
    package func role(of userID: UserID) -> Role { roles.role(of: userID) }

    /// As of now, at whichever node it was changed.
    package func holder(_ user: UserID) async throws -> RoleHolder {
        // The row first: `keepingAnOwner` rests on that.
        let row = try await reading.latestAccess().roleRow(of: user)
        guard let account = try await account(user) else {
            return RoleHolder(user, row, obstacle: .missing)
        }
        let obstacle: RoleHolder.Obstacle? =
            if account.isDeactivated {
                .closed
            } else if !account.locks.isEmpty {
                .locked
            } else if hasLapsed(row) {
                .lapsed
            } else {
                nil
            }
        return RoleHolder(user, row, isFounder: account.isAdministrator, obstacle: obstacle)
    }

    private func hasLapsed(_ row: RoleRow) -> Bool {
        guard row.role?.isPrivileged == true, !row.provider.isEmpty else { return false }
        guard row.provider != ForeignIdentity.directory else { return settings.directory == nil }
        let isConfigured = settings.openIDProviders.contains { $0.id == row.provider }
        return !isConfigured || row.lapsesAt <= time
    }

    /// All who have one of these roles, and whose account is not closed.
    package func holders(where isWanted: @Sendable (Role) -> Bool) async throws -> [RoleHolder] {
        _ = try await reading.latestAccess()
        _ = try await reading.latestOfAll()
        var found: [RoleHolder] = []
        for user in roles.users(where: isWanted) { found.append(try await holder(user)) }
        return found.filter {
            isWanted($0.role) && $0.obstacle != .closed && $0.obstacle != .missing
        }
    }

    /// From memory.
    package var owners: [UserID] { roles.users { $0 == .owner } }

    /// Changes a row and no role: that is no act for the record.
    package func keepBooks(_ change: SetRole) async throws {
        _ = try await AuditScope.recording(nil) {
            try await self.perform(.setRole(change), in: .control)
        }
    }

    /// Who got a way into an account from their desk would erase it in its own name, with no second person and no wait.
    package func mayEraseItself(_ user: UserID) async throws -> Bool {
        let row = try await reading.latestAccess().roleRow(of: user)
        return row.patrons.isEmpty
            || row.patronizedAt.adding(milliseconds: ErasureRow.waitMilliseconds) <= time
    }

    // MARK: The last owner

    /// Longer than any command is tried.
    private static let leavingMilliseconds: UInt64 = 10 * 60 * 1_000

    /// Another owner, who is neither locked nor about to be. None is needed for who is no owner, or is closed
    /// already.
    package func heirs(of holder: RoleHolder) async throws -> [RoleHolder] {
        guard holder.role == .owner else { return [] }
        let heir = try await holders { $0 == .owner }.first {
            $0.userID != holder.userID && $0.obstacle == nil && $0.row.leavesUntil <= time
        }
        if let heir { return [heir] }
        guard holder.obstacle == .closed else { throw MatrixError.lastOwner }
        return []
    }

    package func lock(_ user: UserID, for reason: AccountLocks, _ isLocked: Bool) async throws {
        func act() async throws {
            let lock = LockAccount(userID: user, for: reason, isLocked: isLocked)
            _ = try await perform(.lockAccount(lock), in: node.map.partition(of: user))
        }
        if isLocked { try await keepingAnOwner(without: user, act) } else { try await act() }
    }

    /// Runs what locks or closes an account, unless it is the last owner's.
    ///
    /// That happens in the account's partition, so an owner first says in the control plane that they leave, and on whom
    /// they rely: of two who rely on each other, one is refused there. Where the outcome is unknown, the word stays until
    /// it is over.
    package func keepingAnOwner(without user: UserID, _ act: () async throws -> Void) async throws {
        var said: RoleHolder?
        try await replacing {
            let leaver = try await holder(user)
            guard leaver.role == .owner else { return }
            var row = leaver.row
            row.leavesUntil = time.adding(milliseconds: Self.leavingMilliseconds)
            try await keepBooks(SetRole(leaver, to: row, relyingOn: heirs(of: leaver)))
            said = leaver
        }
        try await act()
        guard let said else { return }
        var row = said.row
        row.revision += 1
        // Refused where somebody else has said it again, whose act may be under way.
        try? await keepBooks(SetRole(said, to: row))
    }
}

extension MatrixError {
    package static let lastOwner = MatrixError.forbidden(
        """
        This account is the last owner. First make another user an owner with `warbler role \
        assign NAME owner`.
        """
    )
}

extension ForeignIdentity {
    /// The provider name of LDAP identities. No OIDC provider may use it.
    package static let directory = "ldap"
}
