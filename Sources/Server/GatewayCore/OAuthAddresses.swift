package import MatrixModel

/// Where clients are told to find things. All of it is below `/_matrix/client`, which every proxy passes on already.
package struct OAuthAddresses: Sendable {
    /// As browsers name it: scheme, host and port.
    package let origin: String
    package let issuer: String

    /// - Parameter base: `server.public_base_url`.
    init(base: String) {
        let host = base.drop { $0 != ":" }.dropFirst(3).prefix { $0 != "/" }
        origin = "\(base.prefix { $0 != ":" })://\(host)".lowercased()
        issuer = base + "/_matrix/client/unstable/warbler/"
    }

    package var isSecure: Bool { issuer.hasPrefix("https:") }
    package subscript(_ endpoint: String) -> JSONValue { .string(issuer + endpoint) }
}

extension GatewaySettings {
    /// Nil where clients are not told of OAuth, as where the server does not know how it is reached.
    package var oauth: OAuthAddresses? {
        isOAuthTold ? publicBaseURL.map { OAuthAddresses(base: $0) } : nil
    }
}
