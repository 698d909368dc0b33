import Homeserver
import KeyValue
package import Primitives
import Projections
import Synchronization

/// The state of a node whose region may be cut off from the rest of the cluster.
extension Node {
    /// The time since this node last had all changes of roles, policies and IP rules. A restart
    /// does not reset it.
    package var homeSilenceMilliseconds: UInt64 { lagMilliseconds(.control) }

    /// The partition in which this node can queue locks and audit entries for unreachable
    /// partitions.
    ///
    /// It is the control partition if this node can reach it, and otherwise the first partition of the
    /// node's region. It is nil without regions, and if the node reaches neither partition.
    package var lockQueue: PartitionID? {
        let (topology, unreachable) = (topology, unreachablePartitions)
        let own = topology.roomPartitions(in: topology.region(of: number))
        return topology.lockQueues(map).first {
            ($0 == .control || own.contains($0)) && !unreachable.contains($0)
        }
    }

    /// Sets the lag that the replicas had when the node started, in milliseconds.
    package func setInitialLags(_ lags: [PartitionID: UInt64]) {
        shared.initialLags.withLock { [now = time.monotonic()] in $0 = (lags, now) }
    }

    /// Returns the lag of a replica that has not been proven up to date since the start.
    func initialLag(of partition: PartitionID) -> UInt64 {
        let (lags, start) = shared.initialLags.withLock { $0 }
        return (lags[partition] ?? Self.unknownLagMilliseconds)
            + time.monotonic().milliseconds(since: start)
    }

    /// A lag that exceeds every limit.
    private static var unknownLagMilliseconds: UInt64 { 365 * millisecondsPerDay }
}
