package import HTTPService
package import MatrixModel

/// The handler of a registered endpoint. Its closures have already captured their services.
enum EndpointHandler: Sendable {
    case json(@Sendable (Call) async throws -> Reply)
    case start(@Sendable (Call, Responder) -> Void)
    case raw(
        @Sendable (Call, Responder) async throws -> HTTPResponse?,
        refuse: @Sendable (Call, MatrixError) -> HTTPResponse
    )
}

/// The handler of an endpoint, as a function of the services of its module.
///
/// The services are bound once, when the route is registered.
package struct EndpointWork<Services: Sendable>: Sendable {
    let bind: @Sendable (Services) -> EndpointHandler
    var formatsOwnErrors = false

    /// Runs on the request threads, where it may block on reads and suspend.
    package static func json(
        _ json: @escaping @Sendable (Call, Services) async throws -> Reply
    ) -> Self {
        Self(bind: { services in .json { try await json($0, services) } })
    }

    /// Runs on an event loop or a request thread and must not block. It uses the responder later.
    package static func start(_ start: @escaping @Sendable (Call, Responder) -> Void) -> Self {
        Self(bind: { _ in .start(start) })
    }

    /// Like `start`, for a handler that needs the services.
    package static func startWithServices(
        _ start: @escaping @Sendable (Call, Responder, Services) -> Void
    ) -> Self {
        Self(bind: { services in .start { start($0, $1, services) } })
    }

    /// Like `json`, for a protocol other than Matrix. `refuse` formats the errors.
    package static func raw(
        _ respond: @escaping @Sendable (Call, Services) async throws -> HTTPResponse,
        refuse: @escaping @Sendable (Call, MatrixError) -> HTTPResponse
    ) -> Self {
        Self(
            bind: { services in
                .raw({ call, _ in try await respond(call, services) }, refuse: refuse)
            },
            formatsOwnErrors: true
        )
    }

    /// Like `raw`, for a handler that returns nil after it has passed the responder on.
    package static func deferred(
        _ respond: @escaping @Sendable (Call, Responder, Services) async throws -> HTTPResponse?,
        refuse: @escaping @Sendable (Call, MatrixError, Services) -> HTTPResponse
    ) -> Self {
        Self(bind: { services in
            .raw({ try await respond($0, $1, services) }, refuse: { refuse($0, $1, services) })
        })
    }
}
