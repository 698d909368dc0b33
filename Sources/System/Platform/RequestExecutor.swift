/// A task executor backed by a `WorkerPool`, so that request handlers can read the store without
/// blocking the cooperative pool or an event loop.
package final class RequestExecutor: TaskExecutor {
    private let pool: WorkerPool

    package init(_ pool: WorkerPool) { self.pool = pool }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let executor = asUnownedTaskExecutor()
        let isTaken = pool.submit { job.runSynchronously(on: executor) }
        // A running task cannot be rejected. The pool is unbounded and stops last, when only
        // unawaited tasks remain. Those run on the thread that resumed them.
        if !isTaken { job.runSynchronously(on: executor) }
    }
}
