package import MatrixModel
import Primitives
import Synchronization
import Platform

/// A job queue that runs identical concurrent requests only once (single-flight) on a small thread
/// pool.
///
/// Users are scheduled fairly, so a user with many jobs does not delay others.
package final class SharedJobs<Key: Hashable & Sendable, Outcome: Sendable>: Sendable {
    private struct State {
        var waiting: [Key: [CheckedContinuation<Outcome?, Never>]] = [:]
        var running: Set<Key> = []
        /// The jobs in each user's queue that have not yet started.
        var queuedByUser: [UserID: Set<Key>] = [:]
        var count = 0
        var isStopped = false
    }

    private let waitingMax: Int
    private let perUserMax: Int
    private let pool: WorkerPool
    private let fairQueue: FairQueue
    private let state = Mutex(State())

    /// Creates the queue and its threads.
    ///
    /// - Parameter waitingMax: The maximum number of queued jobs of all users.
    /// - Parameter perUserMax: The maximum number of queued jobs of one user.
    package init(threads: Int, waitingMax: Int, perUserMax: Int, niceness: Int32 = 0) {
        self.waitingMax = waitingMax
        self.perUserMax = perUserMax
        let pool = WorkerPool(name: "previews", threads: threads, niceness: niceness)
        self.pool = pool
        // After the pool has stopped, a job runs inline and only resumes its waiters with nil.
        fairQueue = FairQueue(on: { job in if !pool.submit(job) { job() } })
    }

    /// The number of queued jobs.
    package var waiting: Int { state.withLock { $0.count } }

    package func stop() {
        state.withLock { $0.isStopped = true }
        pool.stop()
    }

    /// Returns the result of `work`, or of a concurrent job with the same key. Returns nil if the
    /// queue is full or stopped.
    package func outcome(
        of key: Key,
        for user: UserID,
        _ work: @escaping @Sendable () -> Outcome
    ) async -> Outcome? {
        await withCheckedContinuation { continuation in
            switch state.withLock({ enter(continuation, key, user, &$0) }) {
            case .refused: continuation.resume(returning: nil)
            case .waits: break
            case .needsScheduling:
                fairQueue.submit(for: ByteString(user)) { [self] in run(key, for: user, work) }
            }
        }
    }

    private enum Entry {
        case refused
        /// The job is already running, or is queued for the same user.
        case waits
        case needsScheduling
    }

    private func enter(
        _ continuation: CheckedContinuation<Outcome?, Never>,
        _ key: Key,
        _ user: UserID,
        _ state: inout State
    ) -> Entry {
        guard !state.isStopped else { return .refused }
        var entry = Entry.waits
        // Another user who queued the same job may have a long backlog, so it is queued for both
        // and the earlier one runs it.
        if !state.running.contains(key), state.queuedByUser[user]?.contains(key) != true {
            guard state.count < waitingMax, state.queuedByUser[user]?.count ?? 0 < perUserMax else {
                return .refused
            }
            state.queuedByUser[user, default: []].insert(key)
            state.count += 1
            entry = .needsScheduling
        }
        state.waiting[key, default: []].append(continuation)
        return entry
    }

    private func run(_ key: Key, for user: UserID, _ work: () -> Outcome) {
        let mayWork = state.withLock { state in
            state.count -= 1
            state.queuedByUser[user]?.remove(key)
            if state.queuedByUser[user]?.isEmpty == true { state.queuedByUser[user] = nil }
            return !state.isStopped && state.waiting[key] != nil
                && state.running.insert(key).inserted
        }
        let outcome = mayWork ? work() : nil
        let waiting = state.withLock { state in
            if mayWork { state.running.remove(key) }
            guard mayWork || state.isStopped && !state.running.contains(key) else {
                return [CheckedContinuation<Outcome?, Never>]()
            }
            return state.waiting.removeValue(forKey: key) ?? []
        }
        for continuation in waiting { continuation.resume(returning: outcome) }
    }
}
