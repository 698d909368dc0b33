/// The handler of one route and its request body options.
package struct HTTPRoute: Sendable {
    package typealias Handler = @Sendable (HTTPRequest, Responder) -> Void
    package typealias Admission = @Sendable (HTTPRequest) -> HTTPResponse?

    /// The maximum body size in bytes, or nil for the server's default.
    package var bodyBytesMax: Int?
    /// A check that runs after the head is parsed and before the body is read. Returning a response
    /// rejects the request.
    package var admit: Admission?
    /// Whether the handler is called as soon as the head is parsed, and reads the body from
    /// `HTTPRequest.incoming`.
    package var streamsBody: Bool
    /// The handler. It runs on an event loop and must not block, but may respond from any thread.
    package var handle: Handler

    package init(
        bodyBytesMax: Int? = nil,
        admit: Admission? = nil,
        streamsBody: Bool = false,
        handle: @escaping Handler
    ) {
        self.bodyBytesMax = bodyBytesMax
        self.admit = admit
        self.streamsBody = streamsBody
        self.handle = handle
    }
}
