package import MatrixModel
package import Platform
import Primitives

/// Runs the tasks of one person's requests on the request threads: one of them at a time, behind everybody
/// else's.
package final class PersonExecutor: TaskExecutor {
    private let person: UserID
    private let turns: TurnTaking

    package init(for person: UserID, _ turns: TurnTaking) {
        self.person = person
        self.turns = turns
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        turns.submit(for: ByteString(person)) { [self] in
            job.runSynchronously(on: asUnownedTaskExecutor())
        }
    }
}
