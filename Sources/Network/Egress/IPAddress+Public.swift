package import Primitives

/// Distinguishes public IP addresses from private and reserved addresses, for SSRF protection.
extension IPAddress {
    /// Whether the address is globally reachable: not loopback, private or otherwise reserved.
    ///
    /// SSRF protection must check the address that it connects to, because a host name can
    /// resolve differently a moment later.
    package var isPublic: Bool {
        if Self.nat64.contains(self) {
            return IPAddress(ipv4: UInt32(truncatingIfNeeded: low)).isPublic
        }
        return (isIPv4 || Self.globalUnicast.contains(self))
            && !Self.reserved.contains { $0.contains(self) }
    }

    /// The NAT64 prefix, which is followed by an IPv4 address (RFC 6052).
    private static let nat64 = network("64:ff9b::/96")
    /// The only IPv6 range from which public addresses are allocated.
    private static let globalUnicast = network("2000::/3")
    private static let reserved = [
        "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16",
        "172.16.0.0/12", "192.0.0.0/24", "192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16",
        "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/4", "240.0.0.0/4",
        // Azure offers platform services to its virtual machines at this public address.
        "168.63.129.16/32",
        // Protocol assignments (including Teredo), 6to4, and the two documentation ranges.
        "2001::/23", "2002::/16", "2001:db8::/32", "3fff::/20",
    ].map(network)

    private static func network(_ text: String) -> IPNetwork {
        guard let network = IPNetwork(text) else { preconditionFailure("invalid network \(text)") }
        return network
    }
}
