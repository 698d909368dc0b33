package import Dispatch
import Synchronization

/// A description of periodic background work. A `JobRunner` executes it.
package struct Job: Sendable {
    /// The nodes on which a job runs. The runner calls the closure, which returns whether this node
    /// is the leader, on the job's executor at least once per second.
    package enum Nodes: Sendable {
        case all
        /// Only the leader runs the job. A new leader runs it at once, because it does not know
        /// when its predecessor did.
        case leader(@Sendable () -> Bool)
        /// Every node runs the job, and a new leader also runs it at once.
        case allAndNewLeader(@Sendable () -> Bool)
    }

    /// The place where a job's closures run, one at a time.
    package enum Executor: Sendable {
        case ownQueue
        /// The serial queue that protects the state of the job's service.
        case queue(DispatchQueue)
        /// A thread of its own with a lower priority, for long computations.
        case thread(niceness: Int32)
    }

    package let name: String
    let interval: Duration
    let delay: Duration
    let nodes: Nodes
    let executor: Executor
    let stopTimeout: Duration?
    private(set) var work: @Sendable (JobRun) throws -> Void
    let logFailure: (@Sendable (any Error) -> Void)?
    let finish: @Sendable () -> Void

    /// Describes a job.
    ///
    /// - Parameter name: The name in metrics and logs, which is unique in the process.
    /// - Parameter interval: The time from the end of one run to the start of the next. An
    ///   interval of 1 to 5 seconds can be up to 100 ms shorter; see `JobTimer`.
    /// - Parameter delay: The time before the first run.
    /// - Parameter stopTimeout: The longest wait for the job at shutdown, so that a hung remote
    ///   machine cannot block it. Pass nil if the job must end before the node's files are closed.
    /// - Parameter work: One run, which may block. It fails if it throws or records a failure.
    /// - Parameter logFailure: Replaces the runner's log message. The same rate limit applies.
    /// - Parameter finish: Runs once at shutdown, after the last run.
    package init(
        _ name: String,
        every interval: Duration,
        after delay: Duration = .zero,
        on nodes: Nodes = .all,
        executor: Executor = .ownQueue,
        stopTimeout: Duration? = .seconds(2),
        work: @escaping @Sendable (JobRun) throws -> Void,
        logFailure: (@Sendable (any Error) -> Void)? = nil,
        finish: @escaping @Sendable () -> Void = {}
    ) {
        self.name = name
        self.interval = interval
        self.delay = delay
        self.nodes = nodes
        self.executor = executor
        self.stopTimeout = stopTimeout
        self.work = work
        self.logFailure = logFailure
        self.finish = finish
    }

    /// Returns a job whose runs do nothing while `isPaused` returns true.
    package func paused(while isPaused: @escaping @Sendable () -> Bool) -> Job {
        var job = self
        job.work = { [work] run in if !isPaused() { try work(run) } }
        return job
    }
}

/// The context of one run of a job, which collects the run's failures.
package final class JobRun: Sendable {
    struct Outcome {
        var hasFailed = false
        var firstError: (any Error)?
        var pause: Duration?
    }

    let outcome = Mutex(Outcome())
    private let cancellation: @Sendable () -> Bool

    /// Creates a context. Code outside the runner needs one only to call a job's work directly.
    package init(isCancelled: @escaping @Sendable () -> Bool = { false }) {
        cancellation = isCancelled
    }

    /// Whether the job is stopping. Long work checks this between its steps.
    package var isCancelled: Bool { cancellation() }

    /// Runs one step unless the job is stopping. An error fails the run, but later steps still run.
    package func attempt(_ step: () throws -> Void) {
        guard !isCancelled else { return }
        do { try step() } catch { fail(with: error) }
    }

    /// Marks the run as failed. The runner logs the first error of a run.
    package func fail(with error: any Error) {
        outcome.withLock {
            $0.hasFailed = true
            $0.firstError = $0.firstError ?? error
        }
    }

    /// Marks the run as failed without a log message, because the cause is reported elsewhere.
    package func failWithoutLogging() { outcome.withLock { $0.hasFailed = true } }

    /// Replaces the job's interval for the pause that follows this run.
    package func runAgain(after pause: Duration) { outcome.withLock { $0.pause = pause } }
}
