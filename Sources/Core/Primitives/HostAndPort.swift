/// The syntax of a node's address, which is a host name or an IP address with an optional port.
package enum HostAndPort {
    package static let hostBytesMax = 255

    /// Parses `host`, `host:port`, `fd00::2`, `[fd00::2]` or `[fd00::2]:port`.
    package static func parse(_ text: String) -> (host: String, port: UInt16?)? {
        if let whole = parseWithPort(text) { return (whole.host, whole.port) }
        let isBare = text.count(where: { $0 == ":" }) > 1 && !text.hasPrefix("[")
        return parseWithPort(isBare ? "[\(text)]:1" : "\(text):1").map { ($0.host, nil) }
    }

    /// Parses the `host[:port]` of a URL, in which exactly the IPv6 addresses are in brackets.
    package static func parse(authority text: String) -> (host: String, port: UInt16?)? {
        guard let (host, port) = parse(text), isWellFormed(host), text.hasPrefix(bracketed(host))
        else { return nil }
        return (host, port)
    }

    /// Returns a host as a URL contains it, with brackets around an IPv6 address.
    package static func bracketed(_ host: String) -> String {
        host.contains(":") ? "[\(host)]" : host
    }

    /// Parses `host:port`. An IPv6 address must be in brackets.
    package static func parseWithPort(_ text: String) -> (host: String, port: UInt16)? {
        guard let colon = text.lastIndex(of: ":"), !text[colon...].contains("+"),
            let port = UInt16(text[text.index(after: colon)...])
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        guard port > 0, isHost(host) else { return nil }
        return (String(host), port)
    }

    /// Returns whether `host` is an IP address or has the syntax of a DNS name. It is stricter than
    /// `isHost`, and accepts underscores because container names can contain them.
    package static func isWellFormed(_ host: String) -> Bool {
        guard IPAddress(host) == nil else { return true }
        let name = host.hasSuffix(".") ? host.dropLast() : host[...]
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        // A name that ends in a number is a mistyped IPv4 address.
        guard isHost(host), labels.last?.allSatisfy({ $0.isNumber }) == false else { return false }
        return labels.allSatisfy { label in
            !label.isEmpty && label.first != "-"
                && label.allSatisfy { $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_" }
        }
    }

    /// Returns whether `text` can be a host name or address. Spaces are rejected because they
    /// separate fields, including in files.
    package static func isHost(_ text: some StringProtocol) -> Bool {
        let brackets = [UInt8(ascii: "["), UInt8(ascii: "]")]
        return (1...hostBytesMax).contains(text.utf8.count)
            && text.utf8.allSatisfy { 0x21...0x7E ~= $0 && !brackets.contains($0) }
    }
}
