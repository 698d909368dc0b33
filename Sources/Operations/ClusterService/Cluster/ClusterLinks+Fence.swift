import Dispatch
import Glibc
import Logging
import NodeStorage
import Observability
import Primitives
import Synchronization

/// Stops a node whose region the cluster has given up as lost.
extension ClusterLinks {
    /// Records that a peer has refused this node as fenced. The node stops after two peers have done
    /// so, so that one compromised member cannot stop all the others.
    func recordFenceReport(from peer: NodeID) {
        let count = state.withLock { state in
            state.fenceReporters.insert(peer)
            return state.fenceReporters.count
        }
        if count >= 2 { queue.async { [self] in exitAsFenced() } }
    }

    /// Ends the process at once. A graceful stop would acknowledge further writes, and would write
    /// to the backup targets without a quorum.
    func exitAsFenced() -> Never {
        // If the disk is full, the peers refuse the node again at its next start.
        try? FenceMarker.write(in: directory)
        let failure = FenceMarker.failure(in: directory)
        logger.log(
            .critical,
            "node fenced by a region recovery; stopping the node",
            [.code: LogValue(failure.code), .reason: LogValue(failure.message)]
        )
        LogQueue.exit(status: failure.exitStatus)
    }
}
