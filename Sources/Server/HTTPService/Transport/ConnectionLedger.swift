package import Primitives
import Synchronization

/// How many connections each network holds, and each site with all its networks. Shared by all event loops;
/// asked once when a connection comes and once when it goes.
package final class ConnectionLedger: Sendable {
    private struct Books {
        var open: [IPAddress: Int] = [:]
        /// Of IPv6 only: an IPv4 address is its own site.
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
            precondition(sum >= 0, "who leaves has entered")
            held = sum == 0 ? nil : sum
        }
    }

    /// How many full networks one site may have.
    private static let networksOfSite = 4

    private let perAddressMax: Int
    private let perTrustedAddressMax: Int
    private let totalMax: Int
    private let trusted: [IPNetwork]
    private let books = Mutex(Books())

    package init(_ settings: HTTPSettings) {
        perAddressMax = settings.connectionsPerAddressMax
        perTrustedAddressMax = settings.connectionsPerTrustedAddressMax
        totalMax = settings.connectionsMax
        trusted = settings.trustedProxies
    }

    func isTrustedProxy(_ address: IPAddress) -> Bool {
        trusted.contains { $0.contains(address) }
    }

    /// What is used up when a connection is refused, as the configuration calls it.
    package enum Limit: String, Sendable {
        case total = "limits.connections"
        case address = "limits.connections_per_address"
        case trustedAddress = "limits.connections_per_trusted_address"
    }

    /// The limit for which the connection must be closed; nil obliges to `leave`.
    package func enter(_ address: IPAddress) -> Limit? {
        let isTrusted = address.isLoopback || isTrustedProxy(address)
        let most = isTrusted ? perTrustedAddressMax : perAddressMax
        return books.withLock { books in
            let network = books.open[address.network] ?? 0
            let site = books.sites[address.site] ?? 0
            guard network < most, site < most * Self.networksOfSite, books.total < totalMax else {
                books.refused += 1
                let isOwn = network >= most || site >= most * Self.networksOfSite
                return !isOwn ? .total : isTrusted ? .trustedAddress : .address
            }
            books.add(1, for: address)
            return nil
        }
    }

    package func leave(_ address: IPAddress) {
        books.withLock { $0.add(-1, for: address) }
    }

    package var refused: Int { books.withLock { $0.refused } }
}
