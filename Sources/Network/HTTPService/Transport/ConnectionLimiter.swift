import Configuration
package import Primitives
import Synchronization

/// A limiter for open connections in total, per network and per site. All event loops share it, and
/// call it once when a connection opens and once when it closes.
package final class ConnectionLimiter: Sendable {
    private struct Counts {
        var open: [IPAddress: Int] = [:]
        /// The counts of IPv6 sites. An IPv4 address is its own site and needs no entry.
        var sites: [IPAddress: Int] = [:]
        var total = 0
        var refused = 0

        mutating func add(_ count: Int, for address: IPAddress) {
            total += count
            Self.add(count, to: &open[address.network])
            if !address.isIPv4 { Self.add(count, to: &sites[address.site]) }
        }

        private static func add(_ count: Int, to held: inout Int?) {
            let sum = (held ?? 0) + count
            precondition(sum >= 0, "more connections were released than admitted")
            held = sum == 0 ? nil : sum
        }
    }

    /// The limit of a site, as a multiple of the limit of a network.
    private static let networksOfSite = 4

    private let perAddressMax: Int
    private let perTrustedAddressMax: Int
    private let totalMax: Int
    private let trusted: [IPNetwork]
    private let counts = Mutex(Counts())

    package init(_ settings: HTTPSettings) {
        perAddressMax = settings.limits.connectionsPerAddress
        perTrustedAddressMax = settings.limits.connectionsPerTrustedAddress
        totalMax = settings.limits.connections
        trusted = settings.trustedProxies
    }

    func isTrustedProxy(_ address: IPAddress) -> Bool {
        trusted.contains { $0.contains(address) }
    }

    /// A connection limit. The raw value is its configuration key.
    package enum Limit: String, Sendable {
        case total = "limits.connections"
        case address = "limits.connections_per_address"
        case trustedAddress = "limits.connections_per_trusted_address"
    }

    /// Registers a connection.
    ///
    /// - Returns: The limit that was exceeded, or nil if the connection is admitted. The caller
    ///   must call `leave` when an admitted connection closes.
    package func enter(_ address: IPAddress) -> Limit? {
        let isTrusted = address.isLoopback || isTrustedProxy(address)
        let limit = isTrusted ? perTrustedAddressMax : perAddressMax
        return counts.withLock { counts in
            let network = counts.open[address.network] ?? 0
            let site = counts.sites[address.site] ?? 0
            guard network < limit, site < limit * Self.networksOfSite, counts.total < totalMax
            else {
                counts.refused += 1
                let isOwn = network >= limit || site >= limit * Self.networksOfSite
                return !isOwn ? .total : isTrusted ? .trustedAddress : .address
            }
            counts.add(1, for: address)
            return nil
        }
    }

    package func leave(_ address: IPAddress) {
        counts.withLock { $0.add(-1, for: address) }
    }

    package var refused: Int { counts.withLock { $0.refused } }
}
