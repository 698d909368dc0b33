package import MatrixModel
package import Platform
import Primitives

/// A task executor that runs one user's requests on the request threads one at a time, queued
/// fairly behind those of other users.
package final class PerUserExecutor: TaskExecutor {
    private let user: UserID
    private let fairQueue: FairQueue

    package init(for user: UserID, _ fairQueue: FairQueue) {
        self.user = user
        self.fairQueue = fairQueue
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        fairQueue.submit(for: ByteString(user)) { [self] in
            job.runSynchronously(on: asUnownedTaskExecutor())
        }
    }
}
