import ChangeFeeds
package import Homeserver
import Primitives
import Projections
import Synchronization

/// An in-memory copy of the IP allowlists and denylists in this node's state store. Every request
/// is checked against it.
package final class IPRuleCache: Sendable {
    /// The initial value denies all addresses until the rules are loaded.
    private let known = Mutex(IPRules([IPRuleSet(IPRuleScope(), allowed: Networks())]))

    package init() {}

    package var lists: IPRules { known.withLock { $0 } }

    /// Loads the rules and subscribes to their changes.
    package func follow(_ service: ReadService) throws {
        service.feed.observe { [weak self] change in
            switch change {
            case .ipRules(let list):
                self?.known.withLock { lists in
                    let others = lists.permanent.filter { $0.scope != list.scope }
                    lists = IPRules(list.isUnrestricted ? others : others + [list])
                }
            case .pendingIPRuleChange(let trial): self?.known.withLock { $0.pending = trial }
            case .accessReplaced(_, let rules): self?.known.withLock { $0 = rules }
            default: break
            }
        }
        // The rules are loaded under the lock, so that a concurrent change is applied afterwards.
        try known.withLock { $0 = try service.view().reader(.control).ipRules() }
    }
}

extension ReadService {
    /// Returns the current IP rules, including changes that were made through other nodes.
    package func latestIPRules() async throws -> IPRules {
        try await latest(in: PartitionID.control).reader(.control).ipRules()
    }

    package func deviceCodeApproval(of code: String) async throws -> DeviceCodeApproval? {
        try await latest(in: PartitionID.control).reader(.control).deviceCodeApproval(of: code)
    }
}
