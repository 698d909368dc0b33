import Homeserver
package import MatrixModel
import Primitives
import Queries

/// The URLs of the OAuth endpoints. They are all below `/_matrix/client`, which every reverse proxy
/// already forwards.
package struct OAuthAddresses: Sendable {
    package let issuer: String

    /// - Parameter base: The value of `server.public_base_url`.
    init(base: String) {
        issuer = base + "/_matrix/client/unstable/warbler/"
    }

    /// The web origin, as browsers send it.
    package var origin: String { NetworkURL(issuer)?.origin ?? issuer }
    package var isSecure: Bool { issuer.hasPrefix("https:") }
    package subscript(_ endpoint: String) -> JSONValue { .string(issuer + endpoint) }
}

extension GatewaySettings {
    /// The OAuth URLs, or nil if OAuth is not advertised or the server has no public base URL.
    package var oauth: OAuthAddresses? {
        isOAuthAdvertised ? publicBaseURL.map { OAuthAddresses(base: $0) } : nil
    }

    /// A link that opens Element on a phone, or its app store page, with this server selected. It
    /// is nil if other machines cannot reach this server.
    package var phoneLink: String? {
        guard publicBaseURL?.hasPrefix("https://") == true else { return nil }
        return "https://mobile.element.io/element/?account_provider=\(serverName)"
    }
}

extension Gateway {

    /// Returns the URL of a page below `APIPrefixes.pages`, or nil if the login pages are disabled.
    package func pageURL(_ page: String) -> String? {
        guard settings.oauth != nil, let base = settings.publicBaseURL else { return nil }
        return base + "/" + page
    }
}

/// Returns the URL at which a user decides an agent's proposal.
///
/// - Parameter accountURL: The absolute or relative URL of the My account page.
package func proposalURL(_ id: String, on accountURL: String?) -> String {
    "\(accountURL ?? "")?proposal=\(id)"
}

/// The URLs of the MCP endpoint.
package struct MCPAddresses: Sendable {
    package static let path = "/_warbler/mcp"
    package static let metadataPath = "/.well-known/oauth-protected-resource" + path

    /// The URL of the endpoint, which is also its OAuth resource indicator (RFC 8707).
    package let resource: String
    /// The URL of the protected resource metadata (RFC 9728).
    package let metadata: String

    /// Returns whether a resource indicator names the endpoint, with or without a default port.
    package func isResource(_ text: String?) -> Bool { NetworkURL(base: text)?.text == resource }
}

extension GatewaySettings {
    /// The MCP URLs, or nil if MCP or OAuth is turned off.
    package var mcp: MCPAddresses? {
        guard isMCPEnabled, isOAuthAdvertised, let base = NetworkURL(base: publicBaseURL)?.base
        else { return nil }
        return MCPAddresses(
            resource: base + MCPAddresses.path,
            metadata: base + MCPAddresses.metadataPath
        )
    }
}
