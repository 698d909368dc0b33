import ChangeFeeds
package import Homeserver
package import MatrixModel
import Primitives
import Projections
import Synchronization

/// Everybody's role as this node's rows have it, in memory: for event loops. What is decided about a command rests on
/// rows behind the read barrier instead.
package final class RoleBook: Sendable {
    private struct Known {
        var given: [UserID: Role] = [:]
        var founders: Set<UserID> = []

        func role(of user: UserID) -> Role {
            Role(given: given[user], isFounder: founders.contains(user))
        }
    }

    private let known = Mutex(Known())

    package init() {}

    /// Reads all accounts once, and hears of what changes.
    package func follow(_ service: ReadService) throws {
        service.feed.observe { [weak self] change in
            guard let self else { return }
            switch change {
            case .role(let user, let role): known.withLock { $0.given[user] = role }
            case .founder(let user): known.withLock { _ = $0.founders.insert(user) }
            default: break
            }
        }
        let view = service.view()
        let given = try view.reader(.control).rolesGiven()
        known.withLock { $0.given.merge(given) { heard, _ in heard } }
        for partition in view.served {
            try view.reader(partition).accounts { user, row in
                if row.isAdministrator { known.withLock { _ = $0.founders.insert(user) } }
                return true
            }
        }
    }

    package func role(of user: UserID) -> Role { known.withLock { $0.role(of: user) } }

    /// Sorted; closed accounts are among them. Plain people are not known here.
    package func users(where isWanted: (Role) -> Bool) -> [UserID] {
        let known = known.withLock { $0 }
        return known.founders.union(known.given.keys).filter { isWanted(known.role(of: $0)) }
            .sorted()
    }
}

/// Roles and approvals, behind the read barrier.
package struct AccessView: Sendable {
    fileprivate let rows: StateReader

    package func roleRow(of user: UserID) throws -> RoleRow { try rows.roleRow(of: user) }
    package func erasures() throws -> [(id: String, row: ErasureRow)] { try rows.erasures() }
}

extension ReadService {
    package func latestAccess() async throws -> AccessView {
        AccessView(rows: try await latest(in: PartitionID.control).reader(.control))
    }
}
