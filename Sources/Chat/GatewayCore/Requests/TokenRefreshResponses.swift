package import HTTPService
package import MatrixModel

extension HTTPResponse {
    /// Returns a "retry later" response for a client that is refreshing its tokens. Any error that
    /// is not about the token, including a rate limit, is temporary.
    package static func later(_ error: MatrixError) -> HTTPResponse {
        .retryLater(error.message, seconds: Int(error.retryAfterSeconds ?? 2))
    }
}

extension EndpointWork {
    /// Creates the handler of an endpoint that clients need to stay logged in. Only client errors
    /// other than 429 are returned as Matrix errors; any other failure returns a "retry later"
    /// response.
    package static func tokenRefresh(
        _ handler: @escaping @Sendable (Call, Services) async throws -> Reply
    ) -> Self {
        .raw { call, services in
            var response = HTTPResponse(json: try await handler(call, services).body)
            response.allowsCompression = false
            return response
        } refuse: { call, error in
            (400..<500).contains(error.status) && error.status != 429
                ? call.gateway.response(to: error) : .later(error)
        }
    }
}
