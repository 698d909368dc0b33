package import HTTPService

/// An HTTP endpoint whose handler may use `Services`.
///
/// A module that serves endpoints names its specialisation `Endpoint`, declares each endpoint as a
/// static value, and lists it in the module's `EndpointTable`.
package struct ServiceEndpoint<Services: Sendable>: Sendable {
    let descriptor: EndpointDescriptor
    let work: EndpointWork<Services>
    private(set) var verifier: CredentialVerifier<Services>?

    /// Creates an endpoint that needs only the gateway. `handler` runs on the request threads.
    package init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = APIPrefixes.releases,
        by caller: EndpointDescriptor.Caller,
        from origin: EndpointDescriptor.Origin = .client,
        counts: EndpointDescriptor.Count,
        rate: RateKind = .other,
        body: EndpointDescriptor.Body = .general,
        options: EndpointDescriptor.Options = [],
        _ handler: @escaping @Sendable (Call) async throws -> Reply
    ) {
        self.init(
            method,
            path,
            prefixes: prefixes,
            by: caller,
            from: origin,
            counts: counts,
            rate: rate,
            body: body,
            options: options,
            work: EndpointWork(bind: { _ in .json(handler) })
        )
    }

    /// Creates an endpoint for anonymous callers or Matrix tokens.
    package init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = APIPrefixes.releases,
        by caller: EndpointDescriptor.Caller,
        from origin: EndpointDescriptor.Origin = .client,
        counts: EndpointDescriptor.Count,
        rate: RateKind = .other,
        body: EndpointDescriptor.Body = .general,
        options: EndpointDescriptor.Options = [],
        work: EndpointWork<Services>
    ) {
        descriptor = EndpointDescriptor(
            method,
            path,
            prefixes: prefixes,
            by: caller,
            from: origin,
            counts: counts,
            rate: rate,
            body: body,
            options: options
        )
        self.work = work
    }

    /// Creates an endpoint for a credential that is not a Matrix token.
    package init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = APIPrefixes.releases,
        byHolderOf verifier: CredentialVerifier<Services>,
        from origin: EndpointDescriptor.Origin = .client,
        counts: EndpointDescriptor.Count,
        rate: RateKind = .other,
        body: EndpointDescriptor.Body = .general,
        options: EndpointDescriptor.Options = [],
        work: EndpointWork<Services>
    ) {
        self.init(
            method,
            path,
            prefixes: prefixes,
            by: .anyone,
            from: origin,
            counts: counts,
            rate: rate,
            body: body,
            options: options,
            work: work
        )
        self.verifier = verifier
    }
}
