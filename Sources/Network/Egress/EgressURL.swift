import Primitives

/// The URL of an outbound request, in the form `http[s]://host[:port]/path`.
package struct EgressURL: Hashable, Sendable {
    package let isSecure: Bool
    package let host: String
    package let port: Int
    /// The path, including any query.
    package let path: String

    /// Returns nil unless `text` is an HTTP or HTTPS URL without user information or a fragment.
    package init?(_ text: String) {
        guard text.utf8.count <= 2_048,
            text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "\\") })
        else { return nil }
        let rest: Substring
        if text.hasPrefix("https://") {
            isSecure = true
            rest = text.dropFirst(8)
        } else if text.hasPrefix("http://") {
            isSecure = false
            rest = text.dropFirst(7)
        } else {
            return nil
        }
        let authority = rest.prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        let path = rest.dropFirst(authority.count)
        guard path.isEmpty || path.hasPrefix("/"), !path.contains("#"), !authority.contains("@")
        else { return nil }
        self.path = path.isEmpty ? "/" : String(path)
        var name = authority
        var port = isSecure ? 443 : 80
        let end = authority.lastIndex(of: "]") ?? authority.startIndex
        if let colon = authority[end...].lastIndex(of: ":") {
            guard let number = Int(authority[authority.index(after: colon)...]),
                (1...65_535).contains(number)
            else { return nil }
            port = number
            name = authority[..<colon]
        }
        if name.hasPrefix("["), name.hasSuffix("]") {
            guard IPAddress(String(name.dropFirst().dropLast())) != nil else { return nil }
            host = String(name.dropFirst().dropLast())
        } else {
            let isName = name.utf8.allSatisfy {
                $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ".")
                    || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                    || (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0 | 0x20)
            }
            guard !name.isEmpty, name.utf8.count <= 253, isName else { return nil }
            host = String(name)
        }
        self.port = port
    }

    /// Returns a host as a URL contains it, with brackets around an IPv6 address.
    static func bracketed(_ host: String) -> String { host.contains(":") ? "[\(host)]" : host }

    /// The URL as text, without a default port.
    package var text: String { origin + path }

    /// The scheme, the host and any port that is not the default.
    package var origin: String { (isSecure ? "https://" : "http://") + authority }

    /// The value of the `Host` header.
    var authority: String {
        let name = Self.bracketed(host)
        return port == (isSecure ? 443 : 80) ? name : "\(name):\(port)"
    }
}
