package import HTTPService
package import MatrixModel
package import Primitives
import Synchronization

/// A thread-safe table of the addresses that many users share, which receive larger limits.
///
/// Only different accounts make an address shared, so neither an anonymous client nor one user can
/// raise a limit. Application services do not count. Each node counts in memory, and an address
/// stays shared until a whole day has fewer users. With the larger limits, the defaults suit 500
/// users with 700 devices behind one address.
package final class AddressClassifier: Sendable {
    private static let sharedUsersMin = 10
    private static let networksMax = 50_000
    /// The factor for the rate limits that `RateKind.isRaised` selects.
    private static let rateFactor = 10.0

    private struct Period {
        var start = MonotonicTime.zero
        /// The hashes of at most `sharedUsersMin` users of each network.
        var users: [IPAddress: Set<Int>] = [:]
        /// The shared networks of this period and of the previous one.
        var shared: Set<IPAddress> = []
    }

    private let period = Mutex(Period())
    private let isOffice: @Sendable (IPAddress) -> Bool

    /// Creates a table without shared addresses. `isOffice` must not block.
    package init(isOffice: @escaping @Sendable (IPAddress) -> Bool) { self.isOffice = isOffice }

    /// Records that a user has authenticated from an address.
    package func record(_ user: UserID, at address: IPAddress, now: MonotonicTime) {
        // A local proxy that forwards no addresses would raise the limits for the whole internet.
        guard !address.isLoopback else { return }
        let (network, hash) = (address.network, user.hashValue)
        period.withLock { period in
            if now >= period.start.adding(milliseconds: millisecondsPerDay)
                || period.users.count >= Self.networksMax
            {
                let shared = period.users.filter { $0.value.count == Self.sharedUsersMin }.keys
                period = Period(start: now, users: [:], shared: Set(shared))
            }
            guard period.users[network]?.count != Self.sharedUsersMin else { return }
            period.users[network, default: []].insert(hash)
            if period.users[network]?.count == Self.sharedUsersMin { period.shared.insert(network) }
        }
    }

    /// Returns the kind of a client address.
    package func kind(of address: IPAddress) -> AddressKind {
        if isOffice(address) { return .office }
        return period.withLock { $0.shared.contains(address.network) } ? .shared : .ordinary
    }

    /// Returns the factor for a rate limit. It is 1 unless the principal begins with an address, as
    /// those of `Gateway.anonymousPrincipal` do.
    package func factor(of limit: RateKind, for principal: ByteString) -> Double {
        guard limit.isRaised(for: .office), principal.utf8.first != UInt8(ascii: "@"),
            let address = IPAddress(String(principal.raw.prefix { $0 != " " }))
        else { return 1 }
        return limit.isRaised(for: kind(of: address)) ? Self.rateFactor : 1
    }
}
