package import Logging
import Observability
import PeerLinks
package import Platform
import Synchronization

/// A background check that the other seeds belong to the same cluster as this node.
///
/// Two clusters share a list of seeds if a backup was restored on one seed while the others kept
/// their data, or if a removed node returns with an old volume. A node is not ready and admits no
/// other node unless its own cluster has more running seeds than all other clusters together.
package final class SeedConflictMonitor: Sendable {
    private let admission: NodeAdmission
    private var links: ClusterLinks { admission.links }
    private let health: Health
    private let logger: Logger
    /// The seeds that were last logged as belonging to another cluster.
    private let reported = Mutex<[PeerAddress]>([])

    /// Creates the check, or returns nil if no seeds are configured. It also runs without a quorum.
    package init?(_ admission: NodeAdmission, _ health: Health, _ logger: Logger) {
        guard admission.seeds.withLock({ $0 }) != nil else { return nil }
        self.admission = admission
        self.health = health
        self.logger = logger
    }

    /// Returns the check's job, after a first check if the node has no peers.
    package func start() -> [Job] {
        // A node without peers may have been restored a moment ago, so it must ask first.
        if links.reachable.isEmpty { check() }
        return [
            Job("seed-conflicts", every: .seconds(5), after: .seconds(4)) { [self] _ in check() }
        ]
    }

    private func check() {
        guard let seeds = admission.seeds.withLock({ $0 }) else { return }
        let members = links.members
        let up = links.reachable.filter(\.isUp).map(\.node)
        let connected = members.filter { up.contains($0.node) }.map(\.address)
        let foreign = seeds.addresses.filter { address in
            guard address != seeds.own, !connected.contains(address),
                case .claim(.member, let key) = seeds.query(address, with: links.key)
            else { return false }
            // Either node may not have learned of a recent join yet.
            return !members.contains { $0.key == key }
        }
        let problem =
            "These seeds belong to a different cluster than this node: "
            + foreign.map(\.description).joined(separator: ", ")
            + ". Stop the nodes whose data is obsolete, and empty their data directories."
        let isOutnumbered = foreign.count > up.count
        admission.hasSeedConflict.withLock { $0 = isOutnumbered }
        if isOutnumbered {
            health.add(.seedConflict, hint: problem)
        } else {
            health.remove(.seedConflict)
        }
        guard reported.withLock({ exchange(&$0, with: foreign) }) != foreign, !foreign.isEmpty
        else { return }
        logger.log(.error, "seeds belong to different clusters", [.reason: LogValue(problem)])
    }
}
