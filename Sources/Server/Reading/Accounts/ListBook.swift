import ChangeFeeds
package import Homeserver
import Primitives
import Projections
import Synchronization

/// The allow and deny lists as this node's rows have them, in memory: every request is held against them.
package final class ListBook: Sendable {
    /// Nobody gets in before they are known.
    private let known = Mutex(AccessLists([AccessList(ListScope(), allowed: Networks())]))

    package init() {}

    package var lists: AccessLists { known.withLock { $0 } }

    /// Reads them once, and hears of what changes.
    package func follow(_ service: ReadService) throws {
        service.feed.observe { [weak self] change in
            switch change {
            case .list(let list):
                self?.known.withLock { lists in
                    let others = lists.settled.filter { $0.scope != list.scope }
                    lists = AccessLists(list.isVoid ? others : others + [list])
                }
            case .listTrial(let trial): self?.known.withLock { $0.trial = trial }
            default: break
            }
        }
        // Under the lock: what is heard meanwhile comes after it.
        try known.withLock { $0 = try service.view().reader(.control).accessLists() }
    }
}

extension ReadService {
    /// As of now, at whichever node they were changed.
    package func latestLists() async throws -> AccessLists {
        try await latest(in: PartitionID.control).reader(.control).accessLists()
    }

    package func deskApproval(of code: String) async throws -> DeskApproval? {
        try await latest(in: PartitionID.control).reader(.control).deskApproval(of: code)
    }
}
