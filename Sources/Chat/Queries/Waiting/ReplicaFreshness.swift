import Homeserver
package import KeyValue
import MatrixRules
package import MultiRaft
package import Primitives
import Sync

/// A source of information about how current this node's replicas are, measured on the monotonic
/// clock.
///
/// A client may just have written through another node, and its next response must include that
/// write. Ordinary reads contact the leader (`ReadService.latest`). A sync with updates does so
/// only if this node cannot establish locally that it was current when the request arrived. In a
/// multi-region cluster, `LocalReadPolicy` relaxes both rules.
package struct ReplicaFreshness: Sendable {
    /// Returns the monotonic time, or zero on a single node, whose replicas are never stale.
    package let now: @Sendable () -> MonotonicTime
    /// Returns, for each partition, the last time at which this node is known to have had all
    /// acknowledged writes.
    package let fresh: @Sendable () -> [PartitionID: MonotonicTime]
    let isMultiRegion: @Sendable () -> Bool
    /// Returns the partitions from which this node of a multi-region cluster is cut off.
    let unreachable: @Sendable () -> Set<PartitionID>
    /// Returns the partitions that can hold pending locks.
    private(set) var lockQueues: @Sendable () -> [PartitionID] = { [] }

    package init(
        now: @escaping @Sendable () -> MonotonicTime,
        fresh: @escaping @Sendable () -> [PartitionID: MonotonicTime],
        isMultiRegion: @escaping @Sendable () -> Bool = { false },
        unreachable: @escaping @Sendable () -> Set<PartitionID> = { [] }
    ) {
        self.now = now
        self.fresh = fresh
        self.isMultiRegion = isMultiRegion
        self.unreachable = unreachable
    }

    package init<Store: KeyValueStore>(_ node: Node<Store>) {
        now = { node.isSingleNode ? .zero : node.time.monotonic() }
        fresh = { node.upToDateAt }
        isMultiRegion = { node.topology.isMultiRegion }
        unreachable = { node.unreachablePartitions }
        lockQueues = { node.topology.lockQueues(node.map) }
    }

    package static let singleNode = ReplicaFreshness(now: { .zero }, fresh: { [:] })
}

/// A check for the partitions whose local replica may lack writes that a request must see. Create
/// it before the view, so that the view is at least as fresh as the check assumes.
struct StalenessCheck: Sendable {
    /// Nil on a single node.
    private var requirement: LocalReadPolicy.Requirement?
    private var fresh: [PartitionID: MonotonicTime] = [:]
    /// The partitions for which a request must not wait.
    private(set) var unreachable: Set<PartitionID> = []

    /// Creates the check of a single node, whose replicas are never stale.
    init() {}

    init(_ requirement: LocalReadPolicy.Requirement, _ freshness: ReplicaFreshness) {
        self.requirement = requirement
        fresh = freshness.fresh()
        unreachable = freshness.unreachable()
    }

    /// Whether a read barrier on the key partition may yield a key that this node lacks. One
    /// missing key defers a whole partition, even if the key is newer than the request. The
    /// freshness of the key partition is therefore irrelevant.
    var mayLackKeys: Bool { requirement != nil && !unreachable.contains(.keys) }

    /// Returns the partitions that need a read barrier.
    ///
    /// - Parameter applied: Returns the index up to which the request sees a partition.
    func possiblyStale(
        _ partitions: some Sequence<PartitionID>,
        applied: (PartitionID) -> LogIndex
    ) -> Set<PartitionID> {
        guard let requirement else { return [] }
        let stale = partitions.filter { partition in
            requirement.needsBarrier(
                on: partition,
                provenAt: fresh[partition],
                applied: applied(partition),
                isUnreachable: unreachable.contains(partition)
            )
        }
        return Set(stale)
    }

    /// Returns the partitions of an account and its joined rooms that need a read barrier.
    func possiblyStale(
        _ account: PartitionID,
        _ memberships: RoomMemberships,
        applied: (PartitionID) -> LogIndex
    ) -> Set<PartitionID> {
        guard requirement != nil else { return [] }
        var partitions = [account]
        for group in memberships.partitions
        where group.rooms.contains(where: { memberships.all[$0].membership == .join }) {
            partitions.append(group.partition)
        }
        return possiblyStale(partitions, applied: applied)
    }
}
