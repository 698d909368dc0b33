import Primitives
import Synchronization

/// A memory budget for data buffered on behalf of clients, shared by all event loops.
///
/// Usage is limited in total, per network and per site, so that one client cannot exhaust the
/// budget.
final class ByteBudget: Sendable {
    private struct Usage {
        var networks: [IPAddress: Int] = [:]
        var sites: [IPAddress: Int] = [:]
        var total = 0

        mutating func add(_ bytes: Int, for address: IPAddress) {
            total += bytes
            Self.add(bytes, to: &networks[address.network, default: 0])
            Self.add(bytes, to: &sites[address.site, default: 0])
            guard bytes < 0 else { return }
            if networks[address.network] == 0 { networks[address.network] = nil }
            if sites[address.site] == 0 { sites[address.site] = nil }
        }

        private static func add(_ bytes: Int, to held: inout Int) {
            held += bytes
            precondition(held >= 0, "more bytes were released than reserved")
        }
    }

    private let totalMax: Int
    private let shareMax: Int
    private let usage = Mutex(Usage())

    /// Creates a budget.
    ///
    /// - Parameter totalMax: The limit in bytes for all clients together.
    /// - Parameter shareMax: The limit in bytes for one IPv4 address or IPv6 /64. An IPv6 /48 may
    ///   use four times as much.
    init(totalMax: Int, shareMax: Int) {
        self.totalMax = totalMax
        self.shareMax = shareMax
    }

    /// Reserves bytes, or returns false if that would exceed a limit. A client's first reservation
    /// may exceed its share.
    ///
    /// - Parameter kind: Nil for a peer that carries many clients, to which only the total
    ///   limit applies.
    func reserve(_ bytes: Int, for address: IPAddress, kind: AddressKind?) -> Bool {
        guard bytes > 0 else { return true }
        return usage.withLock { usage in
            guard usage.total + bytes <= totalMax else { return false }
            if let kind {
                let network = usage.networks[address.network] ?? 0
                let site = usage.sites[address.site] ?? 0
                let siteMax = shareMax * AddressKind.siteFactor
                guard network == 0 || network + bytes <= shareMax * kind.budgetFactor,
                    site == 0 || site + bytes <= siteMax
                else { return false }
            }
            usage.add(bytes, for: address)
            return true
        }
    }

    func release(_ bytes: Int, for address: IPAddress) {
        guard bytes > 0 else { return }
        usage.withLock { $0.add(-bytes, for: address) }
    }

    var held: Int { usage.withLock { $0.total } }
}
