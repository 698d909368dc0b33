import Homeserver
package import KeyValue
package import Logging
package import MultiRaft
import Observability
import Partitions
package import Platform
import Primitives
import Projections

/// A monitor that makes `/readyz` report the loss of quorum. It runs from before the node serves
/// until it stops.
///
/// In a multi-region cluster it ignores the partitions of the regions' own rooms, and a node
/// without a quorum stays ready for as long as it accepts access tokens.
///
/// `@unchecked Sendable`: `lost` is accessed only on the job's queue.
package final class QuorumMonitor<Store: KeyValueStore>: @unchecked Sendable {
    private let node: Node<Store>
    private let health: Health
    private let logger: Logger
    private let authStalenessMillisecondsMax: @Sendable () -> UInt64
    private var lost = LeaderLossDetector()

    /// Creates the monitor.
    ///
    /// - Parameter authStalenessMillisecondsMax: The time for which a node of a multi-region
    ///   cluster accepts access tokens without contact.
    package init(
        _ node: Node<Store>,
        _ health: Health,
        _ logger: Logger,
        authStalenessMillisecondsMax: @autoclosure @escaping @Sendable () -> UInt64
    ) {
        self.authStalenessMillisecondsMax = authStalenessMillisecondsMax
        self.node = node
        self.health = health
        self.logger = logger
    }

    /// The job that checks the quorum.
    package var job: Job {
        Job("quorum", every: .seconds(1), after: .seconds(1), stopTimeout: nil) { [self] _ in
            check()
        }
    }

    private func check() {
        let isMultiRegion = node.topology.isMultiRegion
        let ignored = Set(isMultiRegion ? node.map.reserved : [])
        let partitions = node.partitions().filter { !ignored.contains($0.partition) }
        let isLost = lost.check(partitions) && !isReplaying(ignoring: ignored)
        health.setServesWithoutQuorum(isMultiRegion && acceptsTokens)
        guard isLost != health.lacksQuorum else { return }
        if isLost {
            health.add(.noQuorum)
            logger.log(
                .error,
                "quorum lost; most partitions have no leader",
                [
                    .code: LogValue(.clusterQuorum),
                    .reason: "the likely cause is a network partition, or nodes that are down",
                ]
            )
        } else {
            health.remove(.noQuorum)
            logger.log(.notice, "quorum restored")
        }
    }

    /// Whether a replay explains the missing leaders. No node can lead until the membership entries
    /// have been applied.
    private func isReplaying(ignoring ignored: Set<PartitionID>) -> Bool {
        node.replay.remaining > 0
            && node.cluster()?.withoutQuorum.allSatisfy(ignored.contains) != false
    }

    /// Whether the node still accepts the access tokens of most accounts.
    private var acceptsTokens: Bool {
        let (shared, limit) = (node.map.shared, authStalenessMillisecondsMax())
        let accepted = shared.count { node.lagMilliseconds($0) <= limit }
        return 2 * accepted >= shared.count && node.homeSilenceMilliseconds <= limit
    }
}
