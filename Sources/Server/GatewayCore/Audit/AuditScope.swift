import HTTPService
package import Homeserver
package import Primitives

/// Whose act is under way. Every command that the gateway performs meanwhile is one entry of the log with its line, so
/// no step of an act can be forgotten.
package enum AuditScope {
    private static let current = TaskLocal<AuditAct?>(wrappedValue: nil)
    private static let caller = TaskLocal<IPAddress?>(wrappedValue: nil)

    package static var act: AuditAct? { current.get() }
    package static var address: IPAddress? { caller.get() }

    /// - Parameter act: nil for what is done beside an act, and is no part of it.
    package static func recording<Value>(
        _ act: AuditAct?,
        _ body: () throws -> Value
    ) rethrows -> Value {
        try current.withValue(act, operation: body)
    }

    package static func recording<Value: Sendable>(
        _ act: AuditAct?,
        _ body: @Sendable () async throws -> Value
    ) async rethrows -> Value {
        try await current.withValue(act) { try await body() }
    }

    /// What people do to their own accounts meanwhile, they do from there.
    static func asked<Value: Sendable>(
        from address: IPAddress,
        _ body: @Sendable () async throws -> Value
    ) async rethrows -> Value {
        try await caller.withValue(address) { try await body() }
    }
}
