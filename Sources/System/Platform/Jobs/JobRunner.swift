package import Primitives
import Synchronization

/// The runner of a process's periodic background work. It schedules each job on that job's
/// executor, limits the rate of error logs and records the time of each job's last success.
package final class JobRunner: Sendable {
    private let running = Mutex<[String: ScheduledJob]>([:])
    private let timer = JobTimer()
    private let logFailure: @Sendable (_ job: String, any Error) -> Void

    /// Creates a runner without jobs.
    package init(logFailure: @escaping @Sendable (_ job: String, any Error) -> Void) {
        self.logFailure = logFailure
    }

    /// Starts the jobs in order.
    package func start(_ jobs: [Job]) {
        for job in jobs {
            let scheduled = ScheduledJob(job) { [logFailure] in logFailure(job.name, $0) }
            let previous = running.withLock { $0.updateValue(scheduled, forKey: job.name) }
            precondition(previous == nil, "Two jobs have the name \(job.name)")
            scheduled.start(on: timer)
        }
    }

    /// Stops the running jobs that have the names of `jobs`, in reverse order, and waits for each.
    package func stop(_ jobs: [Job]) {
        for job in jobs.reversed() { running.withLock { $0.removeValue(forKey: job.name) }?.stop() }
    }

    /// The time of the last success of each job that runs on this node, ordered by name. The time
    /// is zero if the job has not succeeded yet.
    package var lastSuccesses: [(job: String, time: WallTime)] {
        running.withLock { $0 }.sorted { $0.key < $1.key }.compactMap { name, job in
            job.lastSuccess.map { (name, $0) }
        }
    }
}
