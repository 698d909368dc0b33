package import HTTPService
package import Homeserver
import Primitives

/// The endpoints of one module, grouped by the permission that they require.
///
/// The router returns 404 `M_UNRECOGNIZED` for a path that is in no table, and 405 for another
/// method on a listed path.
package struct EndpointTable<Services: Sendable>: Sendable {
    /// Endpoints that have the same permission and the same rule for external accounts.
    package typealias Group = (
        action: AccessAction, external: ExternalAccess, endpoints: [ServiceEndpoint<Services>]
    )

    private let groups: [Group]
    private let refreshPaths: Set<ByteString>

    /// Creates a table whose endpoints refuse the Matrix tokens of external accounts.
    package init(_ groups: [(action: AccessAction, endpoints: [ServiceEndpoint<Services>])]) {
        self.init(groups: groups.map { ($0.action, ExternalAccess.refused, $0.endpoints) })
    }

    /// Creates a table with endpoints that external accounts may call.
    package init(groups: [Group]) {
        self.groups = groups
        let refreshEndpoints = groups.flatMap(\.endpoints).filter(\.work.formatsOwnErrors)
        refreshPaths = Set(refreshEndpoints.flatMap(\.descriptor.templates).map { ByteString($0) })
    }

    /// The method and path of every route, for tests and documentation.
    package var routes: [(method: HTTPMethod, template: String, answersSecret: Bool)] {
        groups.flatMap(\.endpoints).map(\.descriptor).flatMap { endpoint in
            endpoint.templates.map {
                (endpoint.method, $0, endpoint.options.contains(.returnsSecret))
            }
        }
    }

    /// Returns whether clients may call `path` to refresh their tokens.
    ///
    /// A temporary failure on such a path must not have a JSON body: some clients treat any JSON
    /// error there as a logout and delete their keys. Other paths need JSON, because matrix-nio
    /// treats any other body as success.
    package func refreshesTokens(at path: String) -> Bool {
        refreshPaths.contains(ByteString(path))
    }

    /// Binds every endpoint to `services` and adds it to `router`, behind admission.
    package func add(to router: inout Router<HTTPRoute>, gateway: Gateway, services: Services) {
        for (action, external, endpoints) in groups {
            for endpoint in endpoints {
                let descriptor = endpoint.descriptor
                for (prefix, template) in zip(descriptor.prefixes, descriptor.templates) {
                    let bound = BoundEndpoint(endpoint, services, external, prefix: prefix)
                    gateway.add(bound, at: template, for: action, to: &router)
                }
            }
        }
    }
}

/// A registered endpoint. It is not generic, so requests run only specialised code.
final class BoundEndpoint: Sendable {
    let descriptor: EndpointDescriptor
    let work: EndpointHandler
    let externalAccess: ExternalAccess
    let verifier: CredentialVerifier<Void>?
    /// Whether this is a download in an API version in which downloads need no token.
    let isLegacyDownload: Bool

    init<Services>(
        _ endpoint: ServiceEndpoint<Services>,
        _ services: Services,
        _ external: ExternalAccess,
        prefix: String
    ) {
        externalAccess = external
        descriptor = endpoint.descriptor
        work = endpoint.work.bind(services)
        verifier = endpoint.verifier?.bound(to: services)
        isLegacyDownload =
            endpoint.descriptor.counts == .download && APIPrefixes.mediaReleases.contains(prefix)
    }
}
