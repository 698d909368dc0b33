import Dispatch
package import Logging
import MultiRaft
import Observability
import Partitions

/// Has /readyz say when this node has no majority to work with: from before it serves until it stops.
///
/// `@unchecked Sendable`: `lost` belongs to the queue, and `timer` is written once.
package final class QuorumWatch: @unchecked Sendable {
    private let node: RocksNode
    private let health: Health
    private let logger: Logger
    private let queue = DispatchQueue(label: "wbl-quorum")
    private let timer: any DispatchSourceTimer
    private var lost = LostLeaders()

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
        let isLost = lost.look(node.partitions()) && !isBusyFolding
        guard isLost != health.reasons.contains(.noQuorum) else { return }
        if isLost {
            health.add(.noQuorum)
            logger.record(
                .error,
                "quorum lost; most partitions have no leader",
                [.code: "E-CLUSTER-QUORUM"]
            )
        } else {
            health.remove(.noQuorum)
            logger.record(.notice, "quorum restored")
        }
    }

    /// Nobody leads before the records are folded that say who the members are.
    private var isBusyFolding: Bool {
        node.replay.left > 0 && node.cluster()?.withoutQuorum.isEmpty != false
    }
}
