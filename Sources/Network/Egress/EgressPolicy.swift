package import Configuration
import Glibc
import Primitives
import Synchronization

/// The rules that apply to all outbound HTTP requests: the proxy and the allowlist of hosts.
///
/// A host pattern is a host name, an IP address, or `*.` followed by a domain.
package struct EgressPolicy: Sendable {
    /// An HTTP proxy.
    package struct Proxy: Sendable {
        let host: String
        let port: Int
        let credentials: String?

        /// - Parameter credentials: The user name and password, separated by a colon.
        package init(host: String, port: Int, credentials: String? = nil) {
            self.host = host
            self.port = port
            self.credentials = credentials
        }

        /// The value of the `Proxy-Authorization` header.
        var authorization: String? { credentials.map { "Basic " + Base64.padded(Array($0.utf8)) } }
    }

    package var proxy: Proxy?
    /// The patterns of the hosts that are contacted without the proxy.
    package var directHosts: [String] = []
    /// The patterns of the only hosts that may be contacted. An empty list allows every host.
    package var allowedHosts: [String] = []

    package init() {}

    /// Returns whether the allowlist permits a host.
    package func allows(_ host: String) -> Bool {
        allowedHosts.isEmpty || Self.matches(host, allowedHosts)
    }

    /// Returns whether the allowlist contains exactly this host, and not only a wildcard for it.
    func names(_ host: String) -> Bool {
        Self.matches(host, allowedHosts.filter { !$0.hasPrefix("*") })
    }

    func proxy(for host: String) -> Proxy? { Self.matches(host, directHosts) ? nil : proxy }

    private static func matches(_ host: String, _ patterns: [String]) -> Bool {
        let (name, address) = (host.lowercased(), IPAddress(host))
        return patterns.contains { pattern in
            if pattern == "*" { return true }
            if let address { return IPAddress(pattern) == address }
            let pattern = pattern.lowercased()
            return pattern.hasPrefix("*.") ? name.hasSuffix(pattern.dropFirst()) : name == pattern
        }
    }
}

/// The conventional environment variables for proxies, which the CLI and child processes use.
extension EgressPolicy {
    private static let ofNode = Mutex<EgressPolicy?>(nil)

    /// Makes this the policy for child processes. Only the first call has an effect, because a
    /// changed policy requires a restart.
    package func applyToChildProcesses() { Self.ofNode.withLock { $0 = $0 ?? self } }

    /// The proxy variables for a child process, as `NAME=value`. They come from the node's
    /// configuration or, in a program without one, from the environment.
    ///
    /// - Parameter hosts: Further hosts that the process contacts without the proxy.
    package static func childEnvironment(bypassing hosts: [String]) -> [String] {
        let policy = ofNode.withLock { $0 } ?? environment
        guard let proxy = policy.proxy else { return [] }
        let user = proxy.credentials.map { credentials in
            credentials.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
                .map { PercentEncoding.encode(String($0)) }.joined(separator: ":") + "@"
        }
        let url = "http://\(user ?? "")\(HostAndPort.bracketed(proxy.host)):\(proxy.port)"
        let direct = (policy.directHosts + hosts).joined(separator: ",")
        return ["http_proxy=\(url)", "https_proxy=\(url)", "no_proxy=\(direct)"]
    }

    /// The policy that `https_proxy` and `no_proxy` describe. Loopback is never proxied.
    package static var environment: EgressPolicy {
        func variable(_ name: String) -> String {
            (getenv(name) ?? getenv(name.uppercased())).map { String(cString: $0) } ?? ""
        }
        var policy = EgressPolicy()
        var rest = variable("https_proxy")[...]
        if rest.hasPrefix("http://") { rest = rest.dropFirst("http://".count) }
        var credentials: String?
        if let at = rest.lastIndex(of: "@") {
            credentials = percentDecoded(rest[..<at])
            rest = rest[rest.index(after: at)...]
        }
        guard let url = NetworkURL("http://\(rest)"), url.path == "/" else { return policy }
        policy.proxy = Proxy(host: url.host, port: url.port, credentials: credentials)
        policy.directHosts = ["localhost", "127.0.0.1", "::1"]
        for entry in variable("no_proxy").split(whereSeparator: { $0 == "," || $0 == " " }) {
            let domain = String(entry.drop { $0 == "." })
            policy.directHosts += [domain, "*." + domain]
        }
        return policy
    }

    private static func percentDecoded(_ text: Substring) -> String {
        let parts = text.split(separator: "%", omittingEmptySubsequences: false)
        var bytes = Array(parts[0].utf8)
        for part in parts.dropFirst() {
            if let byte = UInt8(part.prefix(2), radix: 16) { bytes.append(byte) }
            bytes.append(contentsOf: part.dropFirst(2).utf8)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

extension EgressPolicy {
    /// Creates the policy of the `outbound` section.
    package init(_ outbound: Configuration.Outbound) {
        self.init()
        let credentials = outbound.proxyCredentials?.revealed
        proxy = outbound.proxyAddress.map { Proxy(host: $0, port: $1, credentials: credentials) }
        directHosts = outbound.noProxy
        allowedHosts = outbound.allowedHosts
    }
}
