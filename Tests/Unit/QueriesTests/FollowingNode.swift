import ChangeFeeds
import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import Synchronization

/// The read path of a simulated follower node.
///
/// It applies the log of a `SyncWorld` to its own state store, only as far as the test requests,
/// and publishes to its own change feed. Everything runs on the calling thread.
final class FollowingNode: @unchecked Sendable {
    let world: SyncWorld
    let feed: ChangeFeed
    private(set) var service: ReadService!
    private(set) var waiter: SyncWaiter!
    private let store = MemoryKeyValueStore(families: [.state])
    private var projectors: [PartitionID: Projector] = [:]
    private var applied: [PartitionID: LogIndex] = [:]
    private var timers: [@Sendable () -> Void] = []
    /// Whether the leaders on other nodes respond to this node's read barriers.
    var canReachLeaders = true
    var unreachable: Set<PartitionID> = []
    var now = MonotonicTime(nanoseconds: 1)
    /// The last time at which each partition was known to be up to date.
    var fresh: [PartitionID: MonotonicTime] = [:]

    /// Creates a node that has applied no entries yet.
    ///
    /// - Parameter isSingleNode: Whether the node assumes that it is never stale, because no other
    ///   node acknowledges writes.
    init(_ world: SyncWorld, isSingleNode: Bool = true, isMultiRegion: Bool = false) {
        self.world = world
        feed = ChangeFeed { wakes in for wake in wakes { wake() } }
        service = ReadService(
            settings: world.service.settings,
            map: world.map,
            feed: feed,
            keys: { world.key($0) },
            barrier: { [unowned self] partitions, done in
                guard canReachLeaders || (isMultiRegion && partitions.isEmpty) else { return }
                for partition in partitions {
                    advance(partition)
                    fresh[partition] = now
                }
                done(nil)
            },
            makeStoreView: { [unowned self] in makeView() },
            now: { world.clock.withLock { $0 } },
            freshness: isSingleNode
                ? .singleNode
                : ReplicaFreshness(
                    now: { [unowned self] in now },
                    fresh: { [unowned self] in fresh },
                    isMultiRegion: { isMultiRegion },
                    unreachable: { [unowned self] in unreachable }
                )
        )
        waiter = SyncWaiter(
            service: service,
            execute: { job in job() },
            schedule: { [unowned self] _, job in
                timers.append(job)
                return {}
            }
        )
        for partition in world.map.all + [.keys] {
            projectors[partition] = Projector(
                space: .first(of: partition),
                store: store,
                applied: nil
            )
            applied[partition] = .zero
            feed.publish([], partition: partition, applied: .zero)
        }
    }

    private func makeView() -> StoreView {
        let applied = applied
        return StoreView(
            CorruptionReportingReader(store.view()),
            spaces: RowSpaces(),
            map: world.map
        ) {
            applied[$0] ?? .zero
        }
    }

    /// Applies up to `count` further log entries of a partition.
    func advance(_ partition: PartitionID, by count: Int = .max) {
        let log = world.log[partition] ?? []
        for entry in log.dropFirst(Int(applied[partition]!.raw)).prefix(count) {
            let index = applied[partition]!.next
            try! projectors[partition]!.apply(
                entry.facts,
                at: index,
                term: Term(1),
                clock: entry.clock
            )
            let (batch, changes) = projectors[partition]!.takeBatch()
            try! store.write(batch, sync: false)
            applied[partition] = index
            feed.publish(changes, partition: partition, applied: index)
        }
    }

    func advance() { for partition in world.map.all { advance(partition) } }

    /// Fires all pending timers, so that every wait times out. Returns `false` if there were none.
    @discardableResult
    func fireTimers() -> Bool {
        guard !timers.isEmpty else { return false }
        let due = timers
        timers = []
        for timer in due { timer() }
        return true
    }

    final class PendingSync: @unchecked Sendable {
        fileprivate(set) var result: Result<[UInt8], MatrixError>?
        fileprivate var ticket: SyncTicket?

        var view: JSONView? {
            get throws { try result.map { try JSONDocument(parsing: $0.get()).root } }
        }

        /// Whether the node has refused the request because it is catching up.
        var isBehind: Bool {
            guard case .failure(let error)? = result else { return false }
            return error.status == 503
        }
    }

    /// Returns whether a token or a sliding sync position is ahead in the user's account.
    func lags(behind position: String?, for user: UserID) -> Bool {
        let token = position.flatMap { StreamToken(String($0.prefix { $0 != "." })) }
        return token?.account ?? .zero > applied[world.map.partition(of: user)] ?? .zero
    }

    func sync(
        _ user: Requester,
        since: String? = nil,
        filter: String? = nil,
        full: Bool = false,
        state: StateForm = .before,
        timeout: UInt64 = 0
    ) -> PendingSync {
        let pending = PendingSync()
        waiter.start(
            SyncRequest(
                requester: user,
                since: since,
                filter: filter,
                fullState: full,
                stateForm: state,
                timeout: timeout
            )
        ) { pending.result = $0 }
        return pending
    }

    /// Starts a sliding sync request.
    func slidingSync(
        _ user: Requester,
        _ body: String,
        from position: String? = nil,
        timeout: UInt64 = 0
    ) throws -> PendingSync {
        let pending = PendingSync()
        let parameters = try SlidingSyncParameters(
            parsing: JSONDocument(parsing: Array(body.utf8)).root
        )
        pending.ticket = waiter.start(
            SyncRequest(
                requester: user,
                position: position,
                timeout: timeout,
                SlidingRequest(parameters)
            )
        ) { pending.result = $0 }
        return pending
    }

    /// Cancels the request, as if the client had disconnected.
    func cancel(_ pending: PendingSync) { if let ticket = pending.ticket { waiter.cancel(ticket) } }
}
