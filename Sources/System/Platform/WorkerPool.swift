import CSemaphore
import Glibc
package import Primitives
import Synchronization

/// A fixed-size thread pool for blocking work, such as store reads and password hashing, which
/// must not run on Swift's cooperative pool.
package final class WorkerPool: Sendable {
    package typealias Job = @Sendable () -> Void

    /// A FIFO queue of the pool. A lane runs when the lanes before it are empty. It also has a fixed
    /// share of the turns, so it cannot starve.
    package enum Lane: Int, CaseIterable, Sendable {
        case normal
        /// Short jobs that yield to normal ones. They receive at least one turn in 8, and each runs
        /// in the pool's batch scope.
        case background
        /// Long jobs that yield to all others. They receive at least one turn in 16.
        case bulk
    }

    private struct State: Sendable {
        var lanes = Lane.allCases.map { _ in Queue() }
        var turn = 0
        var isStopped = false

        var waiting: Int { lanes.reduce(0) { $0 + $1.waiting } }

        mutating func take() -> Job? {
            guard let first = lanes.firstIndex(where: { $0.waiting > 0 }) else { return nil }
            turn = (turn + 1) % 16
            let preferred: Lane = turn == 0 ? .bulk : turn % 8 == 4 ? .background : .normal
            return lanes[preferred.rawValue].take() ?? lanes[first].take()
        }
    }

    private struct Queue: Sendable {
        var jobs: [Job] = []
        /// The index of the first job that has not been dequeued.
        var next = 0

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
    private let semaphore = Semaphore()
    private let waitingMax: Int
    private let threads: Int
    private let niceness: Int32
    private let batchScope: @Sendable (() -> Void) -> Void

    /// Creates the pool and starts its threads.
    ///
    /// - Parameter waitingMax: The maximum number of queued jobs. Further jobs are rejected.
    /// - Parameter niceness: The nice value of the threads, up to 19.
    /// - Parameter batchScope: Wraps each slice of a batch, so that the output of its jobs can be
    ///   sent together.
    package init(
        name: String = "worker",
        threads: Int,
        waitingMax: Int = .max,
        niceness: Int32 = 0,
        batchScope: @escaping @Sendable (() -> Void) -> Void = { $0() }
    ) {
        precondition(threads > 0, "the worker pool has no threads")
        self.waitingMax = waitingMax
        self.threads = threads
        self.niceness = niceness
        self.batchScope = batchScope
        for _ in 0..<threads {
            let thread = DedicatedThread(name: name) { [self] in run() }
            thread.start()
            thread.detach()
        }
    }

    /// Queues a job. Returns false, and does not run the job, if the queue is full or the pool has
    /// stopped.
    @discardableResult
    package func submit(in lane: Lane = .normal, _ job: @escaping Job) -> Bool {
        let job = lane == .background ? { @Sendable [batchScope] in batchScope(job) } : job
        let isAccepted = state.withLock { state in
            guard !state.isStopped, state.waiting < waitingMax else { return false }
            state.lanes[lane.rawValue].jobs.append(job)
            return true
        }
        if isAccepted { semaphore.signal() }
        return isAccepted
    }

    /// Distributes a batch of jobs over the threads, ignoring the queue limit. A later job waits
    /// for only a slice of the batch.
    package func submit(all jobs: [Job]) {
        let batch = Batch(jobs)
        for _ in 0..<min(batch.threads, threads) { submit(batch) }
    }

    @discardableResult
    private func submit(_ batch: Batch) -> Bool {
        let isAccepted = state.withLock { state in
            guard !state.isStopped else { return false }
            state.lanes[Lane.normal.rawValue].jobs.append { [self] in run(batch) }
            return true
        }
        if isAccepted { semaphore.signal() }
        return isAccepted
    }

    private func run(_ batch: Batch) {
        while let slice = batch.take() {
            batchScope { for job in slice { job() } }
            if waiting > 0, submit(batch) { return }
        }
    }

    /// A list of jobs from which several threads take slices.
    private final class Batch: Sendable {
        private let jobs: [Job]
        private let next = Atomic<Int>(0)
        /// A slice is small enough to delay other jobs only briefly, and large enough to amortise
        /// locking.
        private static let sliceCount = 16

        init(_ jobs: [Job]) { self.jobs = jobs }

        /// The number of threads that are worth waking. Additional threads would find no work left.
        var threads: Int { (jobs.count - 1) / (2 * Self.sliceCount) + 1 }

        func take() -> ArraySlice<Job>? {
            let start = next.add(Self.sliceCount, ordering: .relaxed).oldValue
            guard start < jobs.count else { return nil }
            return jobs[start..<min(start + Self.sliceCount, jobs.count)]
        }
    }

    /// The number of queued jobs.
    package var waiting: Int { state.withLock { $0.waiting } }

    /// Stops the threads after the queued jobs have run. Later jobs are rejected.
    package func stop() {
        state.withLock { $0.isStopped = true }
        semaphore.signal()
    }

    private func run() {
        if niceness > 0 { lowerThreadPriority(by: niceness) }
        while true {
            semaphore.wait()
            while let job = state.withLock({ $0.take() }) { job() }
            if state.withLock({ $0.isStopped }) {
                // Wakes the next thread so that it exits too.
                semaphore.signal()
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

    /// Waits for a signal until `deadline`, and returns false if it has passed. Spurious wake-ups
    /// are possible.
    package func wait(until deadline: MonotonicTime) -> Bool {
        semaphore_wait_until(raw, deadline.nanoseconds) != 0
    }
}
