package import Partitions
package import Primitives
import Synchronization

/// The results of gray failure detection. Reads wait neither for the scheduler nor for a disk.
extension Node {
    /// The running nodes that are persistently much slower than their peers, including this node.
    /// They are never a majority.
    package var impairments: [NodeID: Impairment] { liveness.impairments.withLock { $0 } }

    /// The cause for which this node is impaired, or nil if it is not.
    package var impairment: Impairment? { impairments[shared.node] }

    /// Moves all leaderships, and thus the jobs of leaders, away from these nodes.
    package func avoidAsLeaders(_ nodes: Set<NodeID>) {
        scheduler.inbox.put(.control { $0.setNodesWithFailedProbes(nodes) })
    }

    /// The median duration of the recent log syncs, or the duration of a write that hangs. It is
    /// nil before the first sync.
    package var diskLatencyNanoseconds: UInt64? {
        storage.timer.withLock { $0.typicalNanoseconds(now: time.monotonic()) }
    }
}
