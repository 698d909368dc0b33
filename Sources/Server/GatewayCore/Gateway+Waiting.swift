import Platform

/// Runs asynchronous gateway code from a thread that may block.
extension Gateway {
    /// Runs `body` on the request threads and blocks until it finishes. Call this only from a
    /// dedicated thread, such as one that runs CLI commands, and never from a request thread.
    package func waiting<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> Value {
        guard let request = RunningRequest.current.get() else {
            return try blocking(on: executor, body)
        }
        return try blocking(on: request.call.fairExecutor, body)
    }
}
