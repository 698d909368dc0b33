package import KeyValue
import MatrixRules
package import MultiRaft
package import Primitives
import Sync

/// How up to date this node is, measured on its monotonic clock.
///
/// A client may have written something through another node a moment ago: what it is told next must have it.
/// Reads ask the leader (`ReadService.latest`). A sync that has something to tell does so only where this node
/// cannot know by itself that nothing was missing when the request came.
package struct Currency: Sendable {
    /// Zero on a node by itself, where nothing is ever behind.
    package let now: @Sendable () -> MonotonicTime
    /// When this node surely had all that had been answered, by partition.
    package let fresh: @Sendable () -> [PartitionID: MonotonicTime]

    package init(
        now: @escaping @Sendable () -> MonotonicTime,
        fresh: @escaping @Sendable () -> [PartitionID: MonotonicTime]
    ) {
        self.now = now
        self.fresh = fresh
    }

    package init<Store: KeyValueStore>(_ node: Node<Store>) {
        now = { node.isAlone ? .zero : node.time.monotonic() }
        fresh = { node.fresh }
    }

    package static let alone = Currency(now: { .zero }, fresh: { [:] })
}

/// What a node may have missed when a sync came. Made before the look at its rows, which then hold at least
/// what this says.
struct Doubt: Sendable {
    private let began: MonotonicTime
    private let fresh: [PartitionID: MonotonicTime]

    init(_ currency: Currency, since began: MonotonicTime) {
        self.began = began
        fresh = began > .zero ? currency.fresh() : [:]
    }

    /// Partitions of an account and its rooms where something may be missing.
    func about(_ account: PartitionID, _ standings: [RoomStanding]) -> Set<PartitionID> {
        guard began > .zero else { return [] }
        var homes: Set<PartitionID> = [account]
        for standing in standings where standing.membership == .join {
            homes.insert(standing.partition)
        }
        return homes.filter { fresh[$0] ?? .zero < began }
    }
}
