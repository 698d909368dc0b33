import ChangeFeeds
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import Primitives
import Projections
import Reading
import Sync
import Synchronization

/// Another node's reading side: it folds the log of a `SyncWorld` into rows of its own, as far as it is
/// told to, and rings its own feed. Everything happens on the calling thread.
final class FollowingNode: @unchecked Sendable {
    let world: SyncWorld
    let feed: ChangeFeed
    private(set) var service: ReadService!
    private(set) var waiter: SyncWaiter!
    private let store = MemoryKeyValueStore(families: [.state])
    private var folders: [PartitionID: RowFolder] = [:]
    private var applied: [PartitionID: LogIndex] = [:]
    private var timers: [@Sendable () -> Void] = []
    /// Whether leaders of other nodes answer it.
    var isInTouch = true
    private var fresh: [PartitionID: MonotonicTime] = [:]

    /// - Parameter isAlone: It is never behind: nothing is answered elsewhere.
    init(_ world: SyncWorld, isAlone: Bool = true) {
        self.world = world
        feed = ChangeFeed { wakes in for wake in wakes { wake() } }
        service = ReadService(
            settings: world.service.settings,
            map: world.map,
            feed: feed,
            keys: { world.key($0) },
            barrier: { [unowned self] partitions, done in
                guard isInTouch else { return }
                for partition in partitions {
                    advance(partition)
                    fresh[partition] = MonotonicTime(nanoseconds: 1)
                }
                done(nil)
            },
            look: { [unowned self] in look() },
            now: { world.clock.withLock { $0 } },
            currency: isAlone
                ? .alone
                : Currency(
                    now: { MonotonicTime(nanoseconds: 1) },
                    fresh: { [unowned self] in fresh }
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
            folders[partition] = RowFolder(space: .first(of: partition), store: store, applied: nil)
            applied[partition] = .zero
            feed.publish([], partition: partition, applied: .zero)
        }
    }

    private func look() -> StoreView {
        let applied = applied
        return StoreView(WatchedReader(store.view()), spaces: RowSpaces(), map: world.map) {
            applied[$0] ?? .zero
        }
    }

    /// Applies what the log has of a partition, at most so many entries of it.
    func advance(_ partition: PartitionID, by count: Int = .max) {
        let log = world.log[partition] ?? []
        for entry in log.dropFirst(Int(applied[partition]!.raw)).prefix(count) {
            let index = applied[partition]!.next
            try! folders[partition]!.fold(entry.facts, at: index, term: Term(1), clock: entry.clock)
            let (batch, changes) = folders[partition]!.takeBatch()
            try! store.write(batch, sync: false)
            applied[partition] = index
            feed.publish(changes, partition: partition, applied: index)
        }
    }

    func advance() { for partition in world.map.all { advance(partition) } }

    /// Whatever is waited for takes too long. False when nothing is.
    @discardableResult
    func runOutOfTime() -> Bool {
        guard !timers.isEmpty else { return false }
        let due = timers
        timers = []
        for timer in due { timer() }
        return true
    }

    final class Answer: @unchecked Sendable {
        fileprivate(set) var result: Result<[UInt8], MatrixError>?
        fileprivate var ticket: SyncTicket?

        var view: JSONView? {
            get throws { try result.map { try JSONDocument(parsing: $0.get()).root } }
        }
    }

    func sync(
        _ user: Requester,
        since: String? = nil,
        filter: String? = nil,
        full: Bool = false,
        state: StateForm = .before,
        timeout: UInt64 = 0
    ) -> Answer {
        let answer = Answer()
        waiter.start(
            SyncRequest(
                requester: user,
                since: since,
                filter: filter,
                fullState: full,
                stateForm: state,
                timeout: timeout
            )
        ) { answer.result = $0 }
        return answer
    }

    /// A sliding sync.
    func slide(
        _ user: Requester,
        _ body: String,
        from position: String? = nil,
        timeout: UInt64 = 0
    ) throws -> Answer {
        let answer = Answer()
        let wishes = try SlidingWishes(parsing: JSONDocument(parsing: Array(body.utf8)).root)
        answer.ticket = waiter.start(
            SyncRequest(
                requester: user,
                position: position,
                timeout: timeout,
                SlidingRequest(wishes)
            )
        ) { answer.result = $0 }
        return answer
    }

    /// The client goes away.
    func cancel(_ answer: Answer) { if let ticket = answer.ticket { waiter.cancel(ticket) } }
}
