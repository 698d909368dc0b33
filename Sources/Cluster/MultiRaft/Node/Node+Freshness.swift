import Homeserver
import KeyValue
package import Primitives

/// Bounds on the staleness of this node's replicas. Reads that use `readBarrier` do not need them,
/// because they wait for the latest commit.
extension Node {
    /// Whether no other node has a replica of any partition, in which case this node is never
    /// stale.
    package var isSingleNode: Bool { shared.isSingleNode }

    /// For each partition, the latest time (on `time.monotonic`) at which the state store was known
    /// to contain every write acknowledged by any node.
    ///
    /// Coalesced heartbeats update it several times per second, as does every read that contacts
    /// the leader.
    package var upToDateAt: [PartitionID: MonotonicTime] { shared.upToDateAt }

    /// The partitions for which this node has had no contact with the leader or with a quorum for
    /// about three seconds. It is empty unless the cluster spans several regions.
    package var unreachablePartitions: Set<PartitionID> { shared.unreachablePartitions }

    /// Returns whether this node knows that it does not keep up with a partition: its replica lacks
    /// entries that the leader has reported as committed, or is out of service.
    ///
    /// A node that has merely lost contact with the leader is not behind, although its lag grows.
    /// Neither is a node in a region that is cut off, because a failing link usually delays entries
    /// before it stops heartbeats, and the region must remain usable.
    package func isBehind(_ partition: PartitionID) -> Bool {
        guard shared.faults[partition] == nil else { return true }
        return shared.partitionsBehind.contains(partition)
            && !shared.unreachablePartitions.contains(partition)
    }

    /// Returns the milliseconds since the partition was last known to be up to date, or 0 on a
    /// single node.
    package func lagMilliseconds(_ partition: PartitionID) -> UInt64 {
        guard !isSingleNode else { return 0 }
        let proven = upToDateAt[partition]
        if proven == nil, topology.isMultiRegion { return initialLag(of: partition) }
        return time.monotonic().milliseconds(since: proven ?? .zero)
    }
}

/// The send times of this node's recent coalesced heartbeats, by sequence number.
struct HeartbeatTimes: Sendable {
    /// Enough for 20 seconds of heartbeats. Responses to older heartbeats are too old to be useful.
    private static let countMax = 100

    private var sent: [(number: UInt64, time: MonotonicTime)] = []

    mutating func record(_ number: UInt64, at time: MonotonicTime) {
        if sent.count == Self.countMax { sent.removeFirst() }
        sent.append((number, time))
    }

    func time(of number: UInt64) -> MonotonicTime? {
        sent.last { $0.number == number }?.time
    }
}
