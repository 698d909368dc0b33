import Primitives

/// The scheme, host and port of an HTTP or HTTPS URL, by which browsers isolate websites.
///
/// - SeeAlso: RFC 6454.
package struct WebOrigin: Sendable, Equatable, CustomStringConvertible {
    package let isSecure: Bool
    /// The host in lower case, without brackets or a final dot.
    package var host: String
    /// The port, or nil for the default port of the scheme.
    private let port: UInt16?

    /// Returns nil for another scheme, an invalid host or a URL with user information.
    package init?(url: String?) {
        guard let url, url.hasPrefix("https://") || url.hasPrefix("http://") else { return nil }
        let isSecure = url.hasPrefix("https://")
        let authority = url.dropFirst(isSecure ? 8 : 7).prefix { !"/?#".contains($0) }
        guard let (host, port) = HostAndPort.parse(authority.lowercased()),
            HostAndPort.isWellFormed(host)
        else { return nil }
        self.isSecure = isSecure
        self.host = host.hasSuffix(".") ? String(host.dropLast()) : host
        self.port = port == (isSecure ? 443 : 80) ? nil : port
    }

    /// The origin in the form of the `Origin` header.
    package var description: String {
        let name = host.contains(":") ? "[\(host)]" : host
        return "\(isSecure ? "https" : "http")://\(name)\(port.map { ":\($0)" } ?? "")"
    }
}
