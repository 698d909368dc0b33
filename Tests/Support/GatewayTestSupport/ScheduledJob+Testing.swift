package import Platform
import Primitives
import Synchronization
import Testing

extension ScheduledJob {
    /// Creates a schedule on which `job` is due at every step. A logged error fails the test.
    package static func alwaysDue(_ job: Job) -> ScheduledJob {
        let days = Atomic<UInt64>(0)
        return ScheduledJob(
            job,
            clock: {
                MonotonicTime(milliseconds: days.add(1, ordering: .relaxed).newValue * 86_400_000)
            },
            logFailure: { Issue.record($0) }
        )
    }

    /// Runs one step on a thread that may block.
    package func runStep() async {
        await withCheckedContinuation { continuation in
            let thread = DedicatedThread { [self] in
                step()
                continuation.resume()
            }
            thread.start()
            thread.detach()
        }
    }
}
