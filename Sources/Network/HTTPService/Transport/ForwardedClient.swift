import NIOCore
package import Primitives

/// A resolver for the address of a client behind trusted reverse proxies.
package enum ForwardedClient {
    /// Returns the rightmost address in `X-Forwarded-For` that is not a trusted proxy.
    ///
    /// An invalid entry ends the search at the proxy that wrote it, because the entries to its left
    /// cannot be trusted.
    package static func address(
        peer: IPAddress,
        forwardedFor: [String],
        trusted: [IPNetwork]
    ) -> IPAddress {
        guard trusted.contains(where: { $0.contains(peer) }) else { return peer }
        var client = peer
        for line in forwardedFor.reversed() {
            for hop in line.split(separator: ",", omittingEmptySubsequences: false).reversed() {
                guard let address = parse(Self.bare(hop)) else { return client }
                client = address
                guard trusted.contains(where: { $0.contains(address) }) else { return client }
            }
        }
        return client
    }

    /// Parses one hop. Some proxies include the zone of a link-local client (`fe80::1%eth0`), which
    /// only the operating system can validate. The zone is not part of the result.
    private static func parse(_ text: Substring) -> IPAddress? {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return IPAddress(text) }
        return (try? SocketAddress(ipAddress: String(text), port: 0)).map { IPAddress($0) }
    }

    /// Removes whitespace, brackets and the port. Some proxies write `1.2.3.4:567` or `[::1]:567`.
    private static func bare(_ hop: Substring) -> Substring {
        var text = hop.drop { $0 == " " || $0 == "\t" }
        while text.last == " " || text.last == "\t" { text.removeLast() }
        if text.first == "[", let end = text.firstIndex(of: "]") {
            return text[text.index(after: text.startIndex)..<end]
        }
        let colons = text.filter { $0 == ":" }.count
        if colons == 1, let colon = text.firstIndex(of: ":") { return text[..<colon] }
        return text
    }
}
