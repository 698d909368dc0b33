/// The URL of a server, in the form `scheme://host[:port][/path][?query]`.
///
/// The code that validates a URL and the code that uses it must both parse it with this type.
package struct NetworkURL: Hashable, Sendable {
    /// A protocol. The scheme of its TLS variant ends with an additional "s".
    package enum Scheme: String, Sendable {
        case http, ldap, smtp

        fileprivate func defaultPort(isSecure: Bool) -> Int {
            switch self {
            case .http: isSecure ? 443 : 80
            case .ldap: isSecure ? 636 : 389
            case .smtp: isSecure ? 465 : 587
            }
        }
    }

    package static let bytesMax = 2_048

    private let scheme: Scheme
    /// Whether a connection begins with a TLS handshake.
    package let isSecure: Bool
    /// The host in lower case and without brackets.
    package var host: String
    package let port: Int
    /// The path, including any query. It begins with a slash.
    package let path: String

    /// Returns nil unless `text` is an ASCII URL without user information or a fragment. Only HTTP
    /// URLs may have a path.
    package init?(_ text: String, scheme: Scheme = .http) {
        guard text.utf8.count <= Self.bytesMax,
            text.utf8.allSatisfy({ (0x21...0x7E).contains($0) && !"\\#".utf8.contains($0) })
        else { return nil }
        let isSecure = text.hasPrefix(scheme.rawValue + "s://")
        guard isSecure || text.hasPrefix(scheme.rawValue + "://") else { return nil }
        let rest = text.drop { $0 != ":" }.dropFirst(3)
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let target = rest[authority.endIndex...]
        guard let (host, port) = HostAndPort.parse(authority: authority.lowercased()),
            scheme == .http || target.isEmpty || target == "/"
        else { return nil }
        self.scheme = scheme
        self.isSecure = isSecure
        // Browsers shorten an IPv6 address in the `Origin` header.
        self.host = IPAddress(host)?.description ?? host
        self.port = port.map { Int($0) } ?? scheme.defaultPort(isSecure: isSecure)
        path = target.first == "/" ? String(target) : "/" + target
    }

    /// Parses an HTTP URL to which paths are appended. It has no query, and leaves half of
    /// `bytesMax` for those paths.
    package init?(base text: String?) {
        guard let text, text.utf8.count <= Self.bytesMax / 2, !text.contains("?") else {
            return nil
        }
        self.init(text)
    }

    /// The URL as text, without a default port.
    package var text: String { origin + path }

    /// The scheme, the host and any port that is not the default, as in the `Origin` header.
    package var origin: String { scheme.rawValue + (isSecure ? "s://" : "://") + authority }

    /// The value of the `Host` header.
    package var authority: String {
        let name = HostAndPort.bracketed(host)
        return port == scheme.defaultPort(isSecure: isSecure) ? name : "\(name):\(port)"
    }

    /// The host without a final dot, as in a certificate.
    package var domain: String { host.hasSuffix(".") ? String(host.dropLast()) : host }

    /// The path without trailing slashes.
    package var basePath: String { String(path.reversed().drop { $0 == "/" }.reversed()) }

    /// The URL as text, without trailing slashes.
    package var base: String { origin + basePath }

    /// Whether requests are encrypted or stay on the machine that sends them.
    package var isSecureOrLoopback: Bool { isSecure || IPAddress.isLoopback(host: host) }
}
