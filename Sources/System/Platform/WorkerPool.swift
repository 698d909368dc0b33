import CSemaphore
import Glibc
package import Primitives
import Synchronization

/// A few threads of our own for work that blocks: store reads, password hashes. Jobs run in the
/// order they came. Nothing here runs on Swift's cooperative pool, which must never be blocked.
package final class WorkerPool: Sendable {
    package typealias Job = @Sendable () -> Void

    private struct State: Sendable {
        var jobs: [Job] = []
        /// Jobs before this index are taken.
        var next = 0
        var isStopped = false

        var waiting: Int { jobs.count - next }

        mutating func take() -> Job? {
            guard next < jobs.count else { return nil }
            let job = jobs[next]
            next += 1
            if next == jobs.count {
                jobs.removeAll(keepingCapacity: true)
                next = 0
            } else if next >= 1_024 {
                jobs.removeFirst(next)
                next = 0
            }
            return job
        }
    }

    private let state = Mutex(State())
    private let bell = Semaphore()
    private let waitingMax: Int
    private let threads: Int
    private let niceness: Int32
    private let together: @Sendable (() -> Void) -> Void

    /// - Parameters:
    ///   - waitingMax: jobs that may wait; more are refused.
    ///   - niceness: how far its threads stand back behind the others of the machine, up to 19.
    ///   - together: runs a few jobs of those that came at once, so that what they send can leave at once.
    package init(
        threads: Int,
        waitingMax: Int = .max,
        niceness: Int32 = 0,
        together: @escaping @Sendable (() -> Void) -> Void = { $0() }
    ) {
        precondition(threads > 0, "a pool needs a thread")
        self.waitingMax = waitingMax
        self.threads = threads
        self.niceness = niceness
        self.together = together
        for _ in 0..<threads {
            let thread = OwnThread { [self] in run() }
            thread.start()
            thread.detach()
        }
    }

    /// False where too many jobs wait already, or the pool was stopped: the job will not run.
    @discardableResult
    package func submit(_ job: @escaping Job) -> Bool {
        let isTaken = state.withLock { state in
            guard !state.isStopped, state.waiting < waitingMax else { return false }
            state.jobs.append(job)
            return true
        }
        if isTaken { bell.signal() }
        return isTaken
    }

    /// Takes many jobs at once, whatever waits already, and spreads them over the threads. Who
    /// comes after them waits for a few of them, not for all.
    package func submit(all jobs: [Job]) {
        let batch = Batch(jobs)
        for _ in 0..<min(batch.threads, threads) { submit(batch) }
    }

    @discardableResult
    private func submit(_ batch: Batch) -> Bool {
        let isTaken = state.withLock { state in
            guard !state.isStopped else { return false }
            state.jobs.append { [self] in run(batch) }
            return true
        }
        if isTaken { bell.signal() }
        return isTaken
    }

    private func run(_ batch: Batch) {
        while let slice = batch.take() {
            together { for job in slice { job() } }
            if waiting > 0, submit(batch) { return }
        }
    }

    /// Jobs that came together, shared by the threads that run them.
    private final class Batch: Sendable {
        private let jobs: [Job]
        private let next = Atomic<Int>(0)
        /// Few enough to keep others waiting for a moment only, enough to share the lock's cost.
        private static let sliceCount = 16

        init(_ jobs: [Job]) { self.jobs = jobs }

        /// How many threads are worth waking: one that comes late finds nothing to do.
        var threads: Int { (jobs.count - 1) / (2 * Self.sliceCount) + 1 }

        func take() -> ArraySlice<Job>? {
            let start = next.add(Self.sliceCount, ordering: .relaxed).oldValue
            guard start < jobs.count else { return nil }
            return jobs[start..<min(start + Self.sliceCount, jobs.count)]
        }
    }

    /// Jobs that wait for a thread.
    package var waiting: Int { state.withLock { $0.waiting } }

    /// Runs what was submitted, then ends the threads. Later jobs are refused.
    package func stop() {
        state.withLock { $0.isStopped = true }
        bell.signal()
    }

    private func run() {
        if niceness > 0 { standBack(by: niceness) }
        while true {
            bell.wait()
            while let job = state.withLock({ $0.take() }) { job() }
            if state.withLock({ $0.isStopped }) {
                // The next thread must learn of it too.
                bell.signal()
                return
            }
        }
    }
}

/// A counting semaphore.
package final class Semaphore: @unchecked Sendable {
    private let raw: UnsafeMutablePointer<sem_t>

    package init() {
        raw = .allocate(capacity: 1)
        sem_init(raw, 0, 0)
    }

    deinit {
        sem_destroy(raw)
        raw.deallocate()
    }

    package func signal() { sem_post(raw) }

    package func wait() { while sem_wait(raw) != 0 {} }

    /// Waits until then at most, in nanoseconds of the monotonic clock; it may also return for no reason. False
    /// once the time has come.
    package func wait(until deadline: MonotonicTime) -> Bool {
        semaphore_wait_until(raw, deadline.nanoseconds) != 0
    }
}

/// Processors that the machine has.
package var processorCount: Int { max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))) }
