import ChangeFeeds
package import Homeserver
package import MatrixModel
import Primitives
import Projections
import Synchronization

/// An in-memory copy of the roles in this node's state store, for use on event loops. Authorisation
/// of a command uses rows read after a read barrier instead.
package final class RoleCache: Sendable {
    private struct Known {
        var given: [UserID: Role] = [:]
        var founders: Set<UserID> = []
        /// The latest role of each user who has gained permissions since `takePromotions`.
        var promotions: [UserID: Role] = [:]

        func role(of user: UserID) -> Role {
            Role(assigned: given[user], isInitialOwner: founders.contains(user))
        }

        /// Changes a user's role, and records a promotion. The first owner of an installation does
        /// not count as promoted.
        mutating func changeRole(of user: UserID, _ change: (inout Known) -> Void) {
            let before = role(of: user)
            let hadOwner = !founders.isEmpty || given.values.contains(.owner)
            change(&self)
            let after = role(of: user)
            if hadOwner, after.isPrivileged, !before.includes(after) { promotions[user] = after }
        }
    }

    private let known = Mutex(Known())

    package init() {}

    /// Loads the roles of all accounts and subscribes to their changes.
    package func follow(_ service: ReadService) throws {
        service.feed.observe { [weak self, directory = service.directory] change in
            guard let self else { return }
            switch change {
            case .role(let user, let role):
                known.withLock { $0.changeRole(of: user) { $0.given[user] = role } }
            case .initialOwner(let user):
                known.withLock { $0.changeRole(of: user) { $0.founders.insert(user) } }
            case .initialOwnersReplaced(let partition, let owners):
                known.withLock { known in
                    for user in owners { known.changeRole(of: user) { $0.founders.insert(user) } }
                    known.founders = known.founders.filter {
                        owners.contains($0) || directory.partition(of: $0) != partition
                    }
                }
            case .accessReplaced(let roles, _):
                known.withLock { known in
                    for user in Set(known.given.keys).union(roles.keys) {
                        known.changeRole(of: user) { $0.given[user] = roles[user] }
                    }
                }
            default: break
            }
        }
        let view = service.view()
        let given = try view.reader(.control).assignedRoles()
        known.withLock { $0.given.merge(given) { observed, _ in observed } }
        for partition in view.served {
            try view.reader(partition).accounts { user, row in
                if row.isAdministrator { known.withLock { _ = $0.founders.insert(user) } }
                return true
            }
        }
    }

    package func role(of user: UserID) -> Role { known.withLock { $0.role(of: user) } }

    /// Returns the users who have gained permissions since the previous call, with their new roles.
    /// It includes a user who has already lost the role again.
    package func takePromotions() -> [UserID: Role] {
        known.withLock { exchange(&$0.promotions, with: [:]) }
    }

    /// Returns the sorted users whose role matches, including deactivated accounts. Ordinary users
    /// are not cached and are not returned.
    package func users(where isWanted: (Role) -> Bool) -> [UserID] {
        let known = known.withLock { $0 }
        return known.founders.union(known.given.keys).filter { isWanted(known.role(of: $0)) }
            .sorted()
    }
}

/// A view of roles, approval requests, service tokens and invitations.
package struct AccessView: Sendable {
    fileprivate let rows: StateReader

    package func roleRow(of user: UserID) throws -> RoleRow { try rows.roleRow(of: user) }
    package func approvals() throws -> [(id: String, row: ApprovalRow)] { try rows.approvals() }
    package func serviceToken(_ id: String) throws -> ServiceTokenRow? { try rows.serviceToken(id) }
    package func serviceTokens() throws -> [ServiceTokenRow] { try rows.serviceTokens() }
    package func invitation(of user: UserID) throws -> InvitationRow? {
        try rows.invitation(of: user)
    }
    package func invitations() throws -> [(userID: UserID, row: InvitationRow)] {
        try rows.invitations()
    }
}

extension ReadService {
    /// Returns a view of the local replica, which may be out of date.
    package func localAccess() -> AccessView { AccessView(rows: view().reader(.control)) }

    package func latestAccess() async throws -> AccessView {
        AccessView(rows: try await latest(in: PartitionID.control).reader(.control))
    }
}
