import Configuration
import Platform
package import Primitives
import Synchronization

/// A limiter for open connections in total, per network, per site and per user. All event loops
/// share it. A connection counts against its address until its `ConnectionSlot` has a user.
package final class ConnectionLimiter: Sendable {
    private struct Counts {
        var open: [IPAddress: Int] = [:]
        /// The counts of IPv6 sites. An IPv4 address is its own site and needs no entry.
        var sites: [IPAddress: Int] = [:]
        var users: [ByteString: Int] = [:]
        /// The connections of each site that count against users.
        var assigned: [IPAddress: Int] = [:]
        var total = 0
        var refused = 0
        var lastRefusal: (limit: Limit, time: MonotonicTime)?

        mutating func add(_ count: Int, for address: IPAddress) {
            total += count
            Self.add(count, to: &open[address.network])
            if !address.isIPv4 { Self.add(count, to: &sites[address.site]) }
        }

        mutating func add(_ count: Int, for user: ByteString, at address: IPAddress) {
            total += count
            Self.add(count, to: &users[user])
            Self.add(count, to: &assigned[address.site])
        }

        private static func add(_ count: Int, to held: inout Int?) {
            let sum = (held ?? 0) + count
            precondition(sum >= 0, "more connections were released than admitted")
            held = sum == 0 ? nil : sum
        }
    }

    private struct Classifier {
        var kind: @Sendable (IPAddress) -> AddressKind = { _ in .ordinary }
    }

    private let perAddressMax: Int
    private let perTrustedAddressMax: Int
    private let totalMax: Int
    private let trusted: [IPNetwork]
    private let counts = Mutex(Counts())
    private let classifier = Mutex(Classifier())

    package init(_ settings: HTTPSettings) {
        perAddressMax = settings.limits.connectionsPerAddress
        perTrustedAddressMax = settings.limits.connectionsPerTrustedAddress
        totalMax = settings.limits.connectionsMax
        trusted = settings.trustedProxies
    }

    func isTrustedProxy(_ address: IPAddress) -> Bool {
        trusted.contains { $0.contains(address) }
    }

    /// Sets the function that returns the kind of an address. It must not block.
    package func classifyAddresses(by kind: @escaping @Sendable (IPAddress) -> AddressKind) {
        classifier.withLock { $0.kind = kind }
    }

    /// Returns the kind of a client address, or nil for loopback and for a trusted proxy.
    func kind(of address: IPAddress) -> AddressKind? {
        if address.isLoopback || isTrustedProxy(address) { return nil }
        return classifier.withLock { $0.kind(address) }
    }

    /// A connection limit. The raw value is its configuration key.
    package enum Limit: String, Error {
        case total = "limits.connections"
        case address = "limits.connections_per_address"
        case trustedAddress = "limits.connections_per_trusted_address"
    }

    /// Registers a connection, or throws the limit that it exceeds. The caller must release the
    /// slot when the connection closes.
    package func enter(_ address: IPAddress) throws(Limit) -> ConnectionSlot {
        let addressKind = kind(of: address)
        let base = addressKind == nil ? perTrustedAddressMax : perAddressMax
        let factor = addressKind?.connectionFactor ?? 1
        let siteMax = base * max(factor, AddressKind.siteFactor)
        let exceeded = counts.withLock { counts -> Limit? in
            let network = counts.open[address.network] ?? 0
            let site = counts.sites[address.site] ?? 0
            let isOwn = network >= base * factor || site >= siteMax
            guard !isOwn, counts.total < totalMax else {
                let limit: Limit = !isOwn ? .total : addressKind == nil ? .trustedAddress : .address
                counts.refused += 1
                counts.lastRefusal = (limit, MonotonicTime.now)
                return limit
            }
            counts.add(1, for: address)
            return nil
        }
        if let exceeded { throw exceeded }
        return ConnectionSlot(of: address, in: self)
    }

    /// Moves a connection from the count of its address to the count of a user.
    ///
    /// - Returns: False if the connection belongs to a proxy, if the user has a quarter of an
    ///   address's limit, or if the users of a site that is no office have a quarter of the total.
    func move(from address: IPAddress, to user: ByteString) -> Bool {
        guard let addressKind = kind(of: address) else { return false }
        return counts.withLock { counts in
            guard counts.users[user, default: 0] < max(1, perAddressMax / 4),
                addressKind == .office || counts.assigned[address.site, default: 0] < totalMax / 4
            else { return false }
            counts.add(-1, for: address)
            counts.add(1, for: user, at: address)
            return true
        }
    }

    func leave(_ address: IPAddress) {
        counts.withLock { $0.add(-1, for: address) }
    }

    func leave(_ address: IPAddress, as user: ByteString) {
        counts.withLock { $0.add(-1, for: user, at: address) }
    }

    package var refused: Int { counts.withLock { $0.refused } }

    /// Returns the limit that last refused a connection, unless that was longer ago than given.
    package func limitReached(withinMilliseconds window: UInt64) -> Limit? {
        guard let last = counts.withLock({ $0.lastRefusal }) else { return nil }
        return MonotonicTime.now.milliseconds(since: last.time) < window ? last.limit : nil
    }
}
