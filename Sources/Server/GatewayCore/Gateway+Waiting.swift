import Platform

extension Gateway {
    /// Runs `body` on the request threads and blocks until it has ended: for threads of their own, as
    /// those of the operator's commands, never for a request thread.
    package func waiting<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> Value {
        try blocking(on: executor, body)
    }
}
