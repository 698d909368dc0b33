package import Platform
import Primitives
import Synchronization
package import Testing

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

    /// Runs one step on a thread that may block, and returns the time until the next step.
    @discardableResult
    package func runStep() async -> Duration { await onThread { [self] in step() } }
}

extension [Job] {
    /// Returns the job with this name.
    package func named(_ name: String) throws -> Job { try #require(first { $0.name == name }) }

    /// Runs a job once and returns whether it succeeded. Throws the error that the runner would log.
    package func succeeds(_ name: String) async throws -> Bool {
        let logged = Shared<(any Error)?>(nil)
        let job = ScheduledJob(try named(name)) { error in logged.withLock { $0 = error } }
        await job.runStep()
        if let error = logged.withLock({ $0 }) { throw error }
        return job.lastSuccess ?? .zero > .zero
    }

    /// Runs a job once, and ends the test unless the job succeeds.
    package func run(_ name: String, sourceLocation: SourceLocation = #_sourceLocation) async throws
    {
        let hasSucceeded = try await succeeds(name)
        try #require(hasSucceeded, "\(name)", sourceLocation: sourceLocation)
    }

    /// Runs the jobs on their schedules during `body`, and then stops them as a shutdown does.
    package func running(during body: () async throws -> Void) async throws {
        let runner = JobRunner { Issue.record($1, "\($0)") }
        runner.start(self)
        let outcome: Result<Void, any Error>
        do { outcome = .success(try await body()) } catch { outcome = .failure(error) }
        await onThread { runner.stop(self) }
        try outcome.get()
    }
}

/// Runs `body` on a thread that may block.
package func onThread<Value: Sendable, Failure: Error>(
    _ body: @escaping @Sendable () throws(Failure) -> Value
) async throws(Failure) -> Value {
    let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
        let thread = DedicatedThread { continuation.resume(returning: Result(catching: body)) }
        thread.start()
        thread.detach()
    }
    return try result.get()
}
