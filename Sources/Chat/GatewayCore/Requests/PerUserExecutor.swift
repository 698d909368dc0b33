package import Platform
package import Primitives
import Synchronization

/// A task executor that runs one caller's requests on the request threads one at a time, queued
/// fairly behind those of other callers.
package final class PerUserExecutor: TaskExecutor {
    /// The CPU time that counts as one request for rate limiting.
    package static let requestNanoseconds: UInt64 = 20_000_000

    private let unchargedNanoseconds = Atomic<UInt64>(0)
    private let caller: ByteString
    private let fairQueue: FairQueue
    private let charge: @Sendable (UInt64) -> Void

    /// Creates an executor.
    ///
    /// - Parameter charge: Receives the CPU time of the jobs, in nanoseconds, whenever it has
    ///   added up to `requestNanoseconds`.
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
        submit { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }

    /// Queues and charges a job that is not part of a task.
    package func submit(_ job: @escaping FairQueue.Job) {
        fairQueue.submit(for: caller) { [self] in
            let start = threadNanoseconds()
            job()
            let spent = unchargedNanoseconds.add(threadNanoseconds() - start, ordering: .relaxed)
            guard spent.newValue >= Self.requestNanoseconds else { return }
            charge(unchargedNanoseconds.exchange(0, ordering: .relaxed))
        }
    }
}
