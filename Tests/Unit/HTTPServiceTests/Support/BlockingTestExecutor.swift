import Dispatch

/// A task executor for tests whose clients block on sockets.
///
/// Such tests would otherwise exhaust the shared cooperative thread pool, and no thread would
/// remain to send the responses.
final class BlockingTestExecutor: TaskExecutor {
    static let shared = BlockingTestExecutor()

    private let queue = DispatchQueue(label: "test-clients", attributes: .concurrent)

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
