/// A CIDR range such as `10.0.0.0/8` or `fd00::/8`.
///
/// An IPv6 network contains no IPv4 addresses, not even `::/0`.
package struct IPNetwork: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The first address of the network.
    package let first: IPAddress
    /// The prefix length: at most 32 for IPv4 and at most 128 for IPv6.
    package let prefixBits: Int

    /// Creates the network that contains only `address`.
    package init(address: IPAddress) {
        first = address
        prefixBits = address.isIPv4 ? 32 : 128
    }

    /// Creates a network from the 4 or 16 bytes of its first address.
    ///
    /// Returns nil if the prefix length is out of range, if host bits are set, or if the bytes
    /// are an IPv4-mapped address, for which the prefix length would be ambiguous.
    package init?(_ bytes: [UInt8], prefixBits: Int) {
        guard let first = IPAddress(bytes: bytes), first.isIPv4 == (bytes.count == 4),
            (0...bytes.count * 8).contains(prefixBits)
        else { return nil }
        self.first = first
        self.prefixBits = prefixBits
        guard first.number & hostMask == 0 else { return nil }
    }

    /// Parses `address/length` or a single address. Returns nil if host bits are set.
    ///
    /// The address may be enclosed in brackets. An IPv4-mapped address takes an IPv4 length.
    package init?(_ text: String) {
        guard let (address, prefixBits) = Self.parse(text) else { return nil }
        self.init(address.bytes, prefixBits: prefixBits)
    }

    /// Returns whether `text` is invalid only because host bits are set, as in `10.0.0.5/24`.
    package static func hasHostBits(_ text: String) -> Bool {
        parse(text) != nil && IPNetwork(text) == nil
    }

    private static func parse(_ text: String) -> (address: IPAddress, prefixBits: Int)? {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let address = IPAddress(host: parts[0]) else { return nil }
        let bitsMax = address.isIPv4 ? 32 : 128
        guard parts.count == 2 else { return (address, bitsMax) }
        guard let bits = Int(parts[1]), (0...bitsMax).contains(bits) else { return nil }
        return (address, bits)
    }

    /// The bits of the IPv6 form that follow the prefix.
    private var hostMask: UInt128 { .max >> (first.isIPv4 ? 96 + prefixBits : prefixBits) }

    package func contains(_ address: IPAddress) -> Bool {
        first.isIPv4 == address.isIPv4 && address.number & ~hostMask == first.number
    }

    /// Returns whether this network contains every address of `other`.
    package func contains(_ other: IPNetwork) -> Bool {
        prefixBits <= other.prefixBits && contains(other.first)
    }

    /// Orders IPv4 before IPv6, and each network directly before its subnets.
    package static func < (one: Self, other: Self) -> Bool {
        if one.first.isIPv4 != other.first.isIPv4 { return one.first.isIPv4 }
        return (one.first.number, one.prefixBits) < (other.first.number, other.prefixBits)
    }

    /// The address as in RFC 5952, followed by the prefix length unless the network is a single
    /// address. The audit log stores settings in this form and compares them at each start.
    package var description: String {
        hostMask == 0 ? first.description : "\(first)/\(prefixBits)"
    }
}
