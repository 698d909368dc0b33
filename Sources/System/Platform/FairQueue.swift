package import Primitives
import Synchronization

/// A per-user fair queue in front of a shared thread pool.
///
/// At most one job of each user is in the pool at a time. The user's next job is queued behind
/// those of all other users.
package final class FairQueue: Sendable {
    package typealias Job = @Sendable () -> Void

    /// The callbacks that measure the CPU time of each user's jobs.
    package struct Meter: Sendable {
        /// Returns the CPU time of the calling thread, in nanoseconds.
        var threadTime: @Sendable () -> UInt64
        var charge: @Sendable (_ user: ByteString, _ nanoseconds: UInt64) -> Void

        package init(
            threadTime: @escaping @Sendable () -> UInt64,
            charge: @escaping @Sendable (_ user: ByteString, _ nanoseconds: UInt64) -> Void
        ) {
            self.threadTime = threadTime
            self.charge = charge
        }
    }

    private let execute: @Sendable (@escaping Job) -> Void
    private let executeAll: @Sendable ([Job]) -> Void
    private let meter: Meter?
    /// The queued jobs of each user. A user has an entry while one of their jobs is running or
    /// scheduled.
    private let waiting = Mutex<[ByteString: [Job]]>([:])

    package init(
        on execute: @escaping @Sendable (@escaping Job) -> Void,
        all executeAll: (@Sendable ([Job]) -> Void)? = nil,
        meter: Meter? = nil
    ) {
        self.execute = execute
        self.executeAll = executeAll ?? { for job in $0 { execute(job) } }
        self.meter = meter
    }

    package func submit(for user: ByteString, _ job: @escaping Job) {
        let isFirst = waiting.withLock { Self.enter(job, for: user, &$0) }
        if isFirst { begin(job, for: user) }
    }

    /// Runs the job on the calling pool thread, or queues it if the user already has an active job.
    package func run(for user: ByteString, _ job: @escaping Job) {
        let isFirst = waiting.withLock { Self.enter(job, for: user, &$0) }
        if isFirst { wrap(job, for: user)() }
    }

    /// Runs a short job on the calling thread, which need not belong to the pool, and charges it
    /// like any other. Returns nil without running it if the user already has an active job.
    package func runIfIdle<Value>(for user: ByteString, _ job: () -> Value) -> Value? {
        let isIdle = waiting.withLock { waiting in
            guard waiting[user] == nil else { return false }
            waiting[user] = []
            return true
        }
        return isIdle ? perform(job, for: user) : nil
    }

    /// Submits the jobs of many users as one batch.
    package func submit(all jobs: [(user: ByteString, job: Job)]) {
        let first = waiting.withLock { waiting in
            jobs.filter { Self.enter($0.job, for: $0.user, &waiting) }
        }
        if !first.isEmpty { executeAll(first.map { wrap($0.job, for: $0.user) }) }
    }

    /// Marks the user as active and returns true, or queues the job and returns false if the user
    /// already is.
    private static func enter(
        _ job: @escaping Job,
        for user: ByteString,
        _ waiting: inout [ByteString: [Job]]
    ) -> Bool {
        guard waiting[user] == nil else {
            waiting[user]!.append(job)
            return false
        }
        waiting[user] = []
        return true
    }

    private func begin(_ job: @escaping Job, for user: ByteString) {
        execute(wrap(job, for: user))
    }

    private func wrap(_ job: @escaping Job, for user: ByteString) -> Job {
        { [self] in perform(job, for: user) }
    }

    /// Runs and charges the user's active job, and then begins the user's next one.
    private func perform<Value>(_ job: () -> Value, for user: ByteString) -> Value {
        let start = meter?.threadTime() ?? 0
        let value = job()
        if let meter { meter.charge(user, meter.threadTime() - start) }
        let next = waiting.withLock { waiting -> Job? in
            guard let jobs = waiting[user], !jobs.isEmpty else {
                waiting[user] = nil
                return nil
            }
            return waiting[user]!.removeFirst()
        }
        if let next { begin(next, for: user) }
        return value
    }
}
