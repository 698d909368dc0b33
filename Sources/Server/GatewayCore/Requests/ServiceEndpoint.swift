package import HTTPService

/// An HTTP endpoint whose handler may use `Services`.
///
/// A module that serves endpoints names its specialisation `Endpoint`, declares each endpoint as a
/// static value, and lists it in the module's `EndpointTable`.
package struct ServiceEndpoint<Services: Sendable>: Sendable {
    let descriptor: EndpointDescriptor
    let work: EndpointWork<Services>

    /// Creates an endpoint that needs only the gateway. `handler` runs on the request threads.
    package init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = APIPrefixes.releases,
        by caller: EndpointDescriptor.Caller = .user,
        rate: RateKind = .other,
        body: EndpointDescriptor.Body = .general,
        _ handler: @escaping @Sendable (Call) async throws -> Reply
    ) {
        self.init(
            method,
            path,
            prefixes: prefixes,
            by: caller,
            rate: rate,
            body: body,
            work: EndpointWork(bind: { _ in .json(handler) })
        )
    }

    package init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = APIPrefixes.releases,
        by caller: EndpointDescriptor.Caller = .user,
        rate: RateKind = .other,
        body: EndpointDescriptor.Body = .general,
        work: EndpointWork<Services>
    ) {
        descriptor = EndpointDescriptor(
            method: method,
            path: path,
            prefixes: prefixes,
            caller: caller,
            rate: rate,
            body: body,
            listeners: EndpointDescriptor.listeners(of: path)
        )
        self.work = work
    }
}
