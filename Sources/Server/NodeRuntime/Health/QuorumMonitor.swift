import Dispatch
package import Logging
import MultiRaft
import Observability
import Partitions

/// A monitor that makes `/readyz` report the loss of quorum. It runs from before the node serves
/// until it stops.
///
/// `@unchecked Sendable`: `lost` is accessed only on the queue, and `timer` is written once.
package final class QuorumMonitor: @unchecked Sendable {
    private let node: RocksNode
    private let health: Health
    private let logger: Logger
    private let queue = DispatchQueue(label: "wbl-quorum")
    private let timer: any DispatchSourceTimer
    private var lost = LeaderLossDetector()

    package init(_ node: RocksNode, _ health: Health, _ logger: Logger) {
        self.node = node
        self.health = health
        self.logger = logger
        timer = DispatchSource.makeTimerSource(queue: queue)
        timer.schedule(deadline: .now() + 1, repeating: 1)
        timer.setEventHandler { [weak self] in self?.everySecond() }
        timer.resume()
    }

    package func stop() {
        timer.cancel()
        queue.sync {}
    }

    private func everySecond() {
        let isLost = lost.check(node.partitions()) && !isReplaying
        guard isLost != health.reasons.contains(.noQuorum) else { return }
        if isLost {
            health.add(.noQuorum)
            logger.log(
                .error,
                "quorum lost; most partitions have no leader",
                [.code: "E-CLUSTER-QUORUM"]
            )
        } else {
            health.remove(.noQuorum)
            logger.log(.notice, "quorum restored")
        }
    }

    /// Whether a replay explains the missing leaders. No node can lead until the membership entries
    /// have been applied.
    private var isReplaying: Bool {
        node.replay.remaining > 0 && node.cluster()?.withoutQuorum.isEmpty != false
    }
}
