import Synchronization

/// Runs `body` as a task and blocks until it finishes. Call this only from a dedicated thread,
/// never from one that runs tasks.
///
/// - Parameter executor: The executor for the task. The default is the cooperative pool.
package func blocking<Value: Sendable>(
    on executor: (any TaskExecutor)? = nil,
    _ body: @escaping @Sendable () async throws -> Value
) throws -> Value {
    let outcome = Mutex<Result<Value, any Error>?>(nil)
    let done = Semaphore()
    Task(executorPreference: executor) {
        let result: Result<Value, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        outcome.withLock { $0 = result }
        done.signal()
    }
    done.wait()
    guard let result = outcome.withLock({ $0 }) else {
        preconditionFailure("the blocking task ended without a result")
    }
    return try result.get()
}
