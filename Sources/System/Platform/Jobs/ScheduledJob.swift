import Dispatch
package import Primitives
import Synchronization

/// A job with its schedule and its results. Tests call `step` instead of starting it.
///
/// `@unchecked Sendable`: the variables are accessed only on the job's executor.
package final class ScheduledJob: @unchecked Sendable {
    private static let leaderCheckInterval = Duration.seconds(1)
    /// Within one window, an error is logged once, and at most `errorsPerWindow` errors are logged.
    private static let logWindow = Duration.seconds(60)
    private static let errorsPerWindow = 5

    let job: Job
    private let clock: @Sendable () -> MonotonicTime
    private let logFailure: @Sendable (any Error) -> Void
    /// The job's queue, or nil if it has a thread.
    private let queue: DispatchQueue?
    private let status = Mutex((isActive: false, lastSuccess: WallTime.zero))
    private let isStopped = Atomic(false)
    private let stopRequested = DispatchSemaphore(value: 0)
    private let finished = DispatchSemaphore(value: 0)
    private var due = MonotonicTime.zero
    /// The time before `due` from which a run counts as due, because the timer can be early.
    private var slackMilliseconds: UInt64 = 0
    private var wasLeader = false
    private var loggedErrors: Set<String> = []
    private var logWindowEnd = MonotonicTime.zero

    /// Creates the schedule without starting it. The first `step` runs the job.
    package init(
        _ job: Job,
        clock: @escaping @Sendable () -> MonotonicTime = { .now },
        logFailure: @escaping @Sendable (any Error) -> Void
    ) {
        self.job = job
        self.clock = clock
        self.logFailure = job.logFailure ?? logFailure
        switch job.executor {
        case .ownQueue: queue = DispatchQueue(label: "wbl-\(job.name)")
        case .queue(let shared): queue = shared
        case .thread: queue = nil
        }
        if case .leader = job.nodes { return }
        status.withLock { $0.isActive = true }
    }

    /// The end of the last successful run, or zero if there was none. It is nil while the job is
    /// left to another node.
    package var lastSuccess: WallTime? { status.withLock { $0.isActive ? $0.lastSuccess : nil } }

    private var isCancelled: Bool { isStopped.load(ordering: .sequentiallyConsistent) }

    /// Runs the job if it is due on this node, and returns the time until the next step.
    @discardableResult
    package func step() -> Duration { WorkOrigin.current.withValue(.periodic) { runIfDue() } }

    private func runIfDue() -> Duration {
        switch job.nodes {
        case .all: return run()
        case .leader(let leads), .allAndNewLeader(let leads):
            let isLeader = leads()
            if isLeader, !wasLeader { due = .zero }
            wasLeader = isLeader
            if case .leader = job.nodes {
                status.withLock { $0.isActive = isLeader }
                guard isLeader else { return Self.leaderCheckInterval }
            }
            if clock().adding(milliseconds: slackMilliseconds) >= due {
                let pause = run().wholeMilliseconds
                due = clock().adding(milliseconds: pause)
                slackMilliseconds = JobTimer.slack(ofPause: pause)
            }
            return min(.nanoseconds(due.nanoseconds(since: clock())), Self.leaderCheckInterval)
        }
    }

    /// Runs the job once, and returns the pause before the next run.
    private func run() -> Duration {
        let run = JobRun { [self] in isCancelled }
        run.attempt { try job.work(run) }
        // A run that was interrupted has neither succeeded nor failed.
        guard !isCancelled else { return job.interval }
        let outcome = run.outcome.withLock { $0 }
        if !outcome.hasFailed { status.withLock { $0.lastSuccess = .now } }
        if let error = outcome.firstError { log(error) }
        return outcome.pause ?? job.interval
    }

    private func log(_ error: any Error) {
        if clock() >= logWindowEnd {
            logWindowEnd = clock().adding(milliseconds: Self.logWindow.wholeMilliseconds)
            loggedErrors = []
        }
        guard loggedErrors.count < Self.errorsPerWindow, loggedErrors.insert("\(error)").inserted
        else { return }
        logFailure(error)
    }

    func start(on timer: JobTimer) {
        guard case .thread(let niceness) = job.executor else {
            return schedule(after: job.delay, on: timer)
        }
        let thread = DedicatedThread(name: job.name) { [self] in
            lowerThreadPriority(by: niceness)
            var pause = job.delay
            while stopRequested.wait(timeout: pause.fromNow) == .timedOut { pause = step() }
            finish()
        }
        thread.start()
        thread.detach()
    }

    private func schedule(after pause: Duration, on timer: JobTimer) {
        let deadline = JobTimer.deadline(after: pause.wholeMilliseconds, from: .now())
        timer.schedule(at: deadline) { [self] in
            queue?.sync { if !isCancelled { schedule(after: step(), on: timer) } }
        }
    }

    /// Cancels the job, and waits up to its `stopTimeout` for the current run and for `finish`.
    func stop() {
        guard !isStopped.exchange(true, ordering: .sequentiallyConsistent) else { return }
        stopRequested.signal()
        queue?.async { [self] in finish() }
        _ = finished.wait(timeout: job.stopTimeout?.fromNow ?? .distantFuture)
    }

    private func finish() {
        job.finish()
        finished.signal()
    }
}

extension Duration {
    fileprivate var wholeMilliseconds: UInt64 { UInt64((self / .milliseconds(1)).rounded(.up)) }
    fileprivate var fromNow: DispatchTime { .now() + .milliseconds(Int(wholeMilliseconds)) }
}
