package import HTTPService
package import MatrixModel

extension HTTPResponse {
    /// For clients that renew their tokens: whatever else is wrong, also too many requests, will pass.
    package static func later(_ error: MatrixError) -> HTTPResponse {
        .later(error.message, seconds: Int(error.retryAfterSeconds ?? 2))
    }
}

extension EndpointWork {
    /// An endpoint that clients need to stay logged in: it says that something is wrong with a token, or nothing.
    package static func renewal(
        _ answer: @escaping @Sendable (Call, Services) async throws -> Reply
    ) -> Self {
        .speak { call, services in
            var response = HTTPResponse(json: try await answer(call, services).body)
            response.mayBePacked = false
            return response
        } refuse: { call, error in
            (400..<500).contains(error.status) && error.status != 429
                ? call.gateway.response(to: error) : .later(error)
        }
    }
}
