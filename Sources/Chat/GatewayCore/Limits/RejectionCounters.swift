import Synchronization

/// The numbers of failed logins and of rate limit rejections on this node, for metrics.
package final class RejectionCounters: Sendable {
    private let logins = Atomic(0)
    private let limits = Mutex<[RateKind: Int]>([:])

    func countFailedLogin() { logins.add(1, ordering: .relaxed) }

    func countRateLimited(_ kind: RateKind) { limits.withLock { $0[kind, default: 0] += 1 } }

    /// The number of logins that failed or were denied.
    package var failedLogins: Int { logins.load(ordering: .relaxed) }

    /// The number of rejections by each limit, including the limits that rejected nothing.
    package var rateLimited: [(kind: RateKind, count: Int)] {
        let counts = limits.withLock { $0 }
        return RateKind.allCases.filter { $0 != .refused }.map { ($0, counts[$0] ?? 0) }
    }
}
