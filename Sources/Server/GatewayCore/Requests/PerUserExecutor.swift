package import Platform
package import Primitives

/// A task executor that runs one caller's requests on the request threads one at a time, queued
/// fairly behind those of other callers.
package final class PerUserExecutor: TaskExecutor {
    private let caller: ByteString
    private let fairQueue: FairQueue
    private let charge: @Sendable (UInt64) -> Void

    /// Creates an executor.
    ///
    /// - Parameter charge: Receives the CPU time of each job, in nanoseconds.
    package init(
        for caller: some ByteStringRepresentable,
        _ fairQueue: FairQueue,
        charge: @escaping @Sendable (UInt64) -> Void = { _ in }
    ) {
        self.caller = ByteString(caller)
        self.fairQueue = fairQueue
        self.charge = charge
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        fairQueue.submit(for: caller) { [self] in
            let start = threadNanoseconds()
            job.runSynchronously(on: asUnownedTaskExecutor())
            charge(threadNanoseconds() - start)
        }
    }
}
