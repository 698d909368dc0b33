import Dispatch
import Synchronization

/// The result of a job that runs in the background while its caller continues.
package final class BackgroundResult<Value: Sendable>: Sendable {
    private let result = Mutex<Result<Value, any Error>?>(nil)
    private let queue = DispatchQueue(label: "background-result", qos: .utility)

    /// Starts the job.
    package init(_ job: @escaping @Sendable () throws -> Value) {
        queue.async { [self] in
            let found = Result { try job() }
            result.withLock { $0 = found }
        }
    }

    /// Waits for the result and returns it without keeping a copy. Call this only once.
    ///
    /// - Throws: The error that the job threw.
    package func value() throws -> Value {
        queue.sync {}
        guard let found = result.withLock({ $0.take() }) else {
            preconditionFailure("the result was requested twice")
        }
        return try found.get()
    }
}
