package import Homeserver
package import Primitives

/// The task-local audit context. Every command that `CommandClient` performs inside the scope is
/// committed in one log entry with its audit entry, so no step of an audited action can go
/// unlogged.
package enum AuditScope {
    private static let current = TaskLocal<AuditEvent?>(wrappedValue: nil)
    private static let caller = TaskLocal<IPAddress?>(wrappedValue: nil)

    package static var event: AuditEvent? { current.get() }
    package static var address: IPAddress? { caller.get() }

    /// Runs `body` with `event` as the current audit event.
    ///
    /// - Parameter event: Pass nil for work that runs during an audited action but is not part of
    ///   it.
    package static func recording<Value>(
        _ event: AuditEvent?,
        _ body: () throws -> Value
    ) rethrows -> Value {
        try current.withValue(event, operation: body)
    }

    package static func recording<Value: Sendable>(
        _ event: AuditEvent?,
        _ body: @Sendable () async throws -> Value
    ) async rethrows -> Value {
        try await current.withValue(event) { try await body() }
    }

    /// Runs `body` with the client address that is logged for changes that users make to their own
    /// accounts.
    package static func withClientAddress<Value: Sendable>(
        from address: IPAddress,
        _ body: @Sendable () async throws -> Value
    ) async rethrows -> Value {
        try await caller.withValue(address) { try await body() }
    }
}
