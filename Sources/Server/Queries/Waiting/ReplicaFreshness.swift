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
/// only if this node cannot establish locally that it was current when the request arrived.
package struct ReplicaFreshness: Sendable {
    /// Returns the monotonic time, or zero on a single node, whose replicas are never stale.
    package let now: @Sendable () -> MonotonicTime
    /// Returns, for each partition, the last time at which this node is known to have had all
    /// acknowledged writes.
    package let fresh: @Sendable () -> [PartitionID: MonotonicTime]

    package init(
        now: @escaping @Sendable () -> MonotonicTime,
        fresh: @escaping @Sendable () -> [PartitionID: MonotonicTime]
    ) {
        self.now = now
        self.fresh = fresh
    }

    package init<Store: KeyValueStore>(_ node: Node<Store>) {
        now = { node.isSingleNode ? .zero : node.time.monotonic() }
        fresh = { node.upToDateAt }
    }

    package static let singleNode = ReplicaFreshness(now: { .zero }, fresh: { [:] })
}

/// A check for the partitions whose local replica may be stale when a sync arrives. It provides
/// read-your-writes across nodes. Create it before the view, so that the view is at least as fresh
/// as the check assumes.
struct StalenessCheck: Sendable {
    private let began: MonotonicTime
    private let fresh: [PartitionID: MonotonicTime]

    init(_ freshness: ReplicaFreshness, since began: MonotonicTime) {
        self.began = began
        fresh = began > .zero ? freshness.fresh() : [:]
    }

    /// Returns the partitions of an account and its joined rooms that may be stale.
    func possiblyStale(_ account: PartitionID, _ memberships: [RoomMembership]) -> Set<PartitionID>
    {
        guard began > .zero else { return [] }
        var partitions: Set<PartitionID> = [account]
        for entry in memberships where entry.membership == .join {
            partitions.insert(entry.partition)
        }
        return partitions.filter { fresh[$0] ?? .zero < began }
    }
}
