import ChangeFeeds
package import Homeserver
import Primitives
import Projections

extension ReadService {
    /// Returns the stored policies of the local replica, which may be out of date.
    package func localPolicies() throws -> [PolicyRow] { try view().reader(.control).policies() }

    /// Returns the stored policies, including changes that were made through other nodes.
    package func latestPolicies() async throws -> [PolicyRow] {
        try await latest(in: PartitionID.control).reader(.control).policies()
    }

    /// Calls `body` with the changed policies, or with all policies if the replica was replaced.
    /// It must not block.
    package func whenPoliciesChange(
        _ body: @escaping @Sendable ([PolicyRow], _ isComplete: Bool) -> Void
    ) {
        feed.observe { change in
            switch change {
            case .policy(let row): body([row], false)
            case .policiesReplaced(let rows): body(rows, true)
            default: break
            }
        }
    }
}
