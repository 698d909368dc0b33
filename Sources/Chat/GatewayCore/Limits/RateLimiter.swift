package import Partitions
package import Primitives
import Synchronization

/// A token bucket. The caller supplies the current time.
struct TokenBucket: Sendable {
    private var tokens: Double
    /// The multiple of the configured rate and burst that the bucket has.
    private(set) var factor = 1.0
    private var filledAt: MonotonicTime
    /// The tokens taken since usage was last sent to the other nodes.
    private var unreported = 0.0

    init(full burst: Double, at now: MonotonicTime) {
        tokens = burst
        filledAt = now
    }

    /// Changes the size of the bucket, which stays filled to the same fraction.
    mutating func resize(to factor: Double) {
        tokens *= factor / self.factor
        self.factor = factor
    }

    /// Takes `cost` tokens and returns nil, or returns the milliseconds until they are available. A
    /// cost above the burst is taken from a full bucket, which goes into debt. A burst of zero
    /// rejects every request.
    mutating func take(
        _ cost: Double,
        _ rate: GatewaySettings.Rate,
        at now: MonotonicTime
    ) -> UInt64? {
        fill(rate, at: now)
        guard rate.burst > 0 else { return Self.waitMax }
        let needed = min(cost, rate.burst)
        guard tokens >= needed else { return wait(for: needed, rate) }
        tokens -= cost
        return nil
    }

    /// Adds `cost` to the unreported usage. Returns that usage and resets it once it reaches
    /// `step`.
    mutating func reportUsage(_ cost: Double, after step: Double) -> Double? {
        unreported += cost
        guard unreported >= step else { return nil }
        defer { unreported = 0 }
        return unreported
    }

    /// The longest wait that is returned, in milliseconds, even if the bucket never refills.
    static let waitMax = 30 * millisecondsPerDay

    /// Returns the milliseconds until the bucket holds `needed` tokens. It must currently hold
    /// fewer.
    private func wait(for needed: Double, _ rate: GatewaySettings.Rate) -> UInt64 {
        let milliseconds = ((needed - tokens) / rate.perSecond * 1_000).rounded(.up)
        // The comparison is also false for NaN and infinity, which occur when the refill rate is
        // zero.
        guard milliseconds < Double(Self.waitMax) else { return Self.waitMax }
        return UInt64(max(milliseconds, 0))
    }

    /// Takes tokens for work that was already allowed. The debt is limited to one full bucket.
    mutating func charge(_ cost: Double, _ rate: GatewaySettings.Rate, at now: MonotonicTime) {
        fill(rate, at: now)
        tokens = max(tokens - cost, -rate.burst)
    }

    mutating func refund(_ cost: Double, _ rate: GatewaySettings.Rate) {
        tokens = min(rate.burst, tokens + cost)
    }

    func isFull(_ rate: GatewaySettings.Rate, at now: MonotonicTime) -> Bool {
        var copy = self
        copy.fill(rate, at: now)
        return copy.tokens >= rate.burst
    }

    private mutating func fill(_ rate: GatewaySettings.Rate, at now: MonotonicTime) {
        // Threads read the clock before they acquire the lock, so `now` can be earlier than
        // `filledAt`.
        guard now > filledAt else { return }
        tokens = min(
            rate.burst,
            tokens + Double(now.milliseconds - filledAt.milliseconds) / 1_000 * rate.perSecond
        )
        filledAt = now
    }
}

/// A thread-safe rate limiter with one token bucket per kind and principal. A principal is a user,
/// or an address before authentication.
///
/// A full bucket is equivalent to a missing one, so full buckets are evicted when there are many
/// buckets.
package final class RateLimiter: Sendable {
    private struct Key: Hashable, Sendable {
        let kind: RateKind
        let principal: ByteString
    }

    private struct State: Sendable {
        var buckets: [Key: TokenBucket] = [:]
        var sweepAt: Int
    }

    private let rates: GatewaySettings.Rates
    private let factor: @Sendable (RateKind, ByteString) -> Double
    private let reportUsage: @Sendable (SpentLimit) -> Void
    private let state: Mutex<State>

    /// Creates a rate limiter.
    ///
    /// - Parameter bucketsMax: The number of buckets at which full buckets are evicted.
    /// - Parameter reportUsage: Sends the usage of cluster-wide limits to the other nodes.
    /// - Parameter factor: Returns the multiple of the configured rate that a principal receives.
    package init(
        _ rates: GatewaySettings.Rates,
        bucketsMax: Int = 50_000,
        reportUsage: @escaping @Sendable (SpentLimit) -> Void = { _ in },
        factor: @escaping @Sendable (RateKind, ByteString) -> Double = { _, _ in 1 }
    ) {
        self.rates = rates
        self.factor = factor
        self.reportUsage = reportUsage
        state = Mutex(State(sweepAt: bucketsMax))
    }

    /// Takes `cost` from a bucket. Returns nil if the request is allowed, and otherwise the
    /// milliseconds to wait.
    package func take(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double = 1,
        now: MonotonicTime
    ) -> UInt64? {
        var usageToReport: Double?
        let wait = change(kind, principal, now: now) { bucket, rate in
            let wait = bucket.take(cost, rate, at: now)
            if wait == nil, let step = kind.broadcastThreshold {
                usageToReport = bucket.reportUsage(cost, after: step)
            }
            return wait
        }
        if let usageToReport { share(kind, principal, usageToReport, isRefund: false) }
        return wait
    }

    /// Returns the result that `take` would return, without taking anything.
    package func wait(
        for kind: RateKind,
        _ principal: some ByteStringRepresentable,
        now: MonotonicTime
    ) -> UInt64? {
        change(kind, principal, now: now) { bucket, rate in
            var copy = bucket
            return copy.take(1, rate, at: now)
        }
    }

    /// Charges for work that was already done. The debt is limited to one full bucket.
    package func charge(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double,
        now: MonotonicTime
    ) {
        var usageToReport: Double?
        _ = change(kind, principal, now: now) { bucket, rate in
            bucket.charge(cost, rate, at: now)
            if let step = kind.broadcastThreshold {
                usageToReport = bucket.reportUsage(cost, after: step)
            }
            return nil
        }
        if let usageToReport { share(kind, principal, usageToReport, isRefund: false) }
    }

    private func share(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        _ cost: Double,
        isRefund: Bool
    ) {
        guard kind.isClusterWide, !rates[kind].isUnlimited else { return }
        reportUsage(
            SpentLimit(
                limit: ByteString(kind.name),
                principal: ByteString(principal),
                cost: UInt64(cost.rounded(.up)),
                isRefund: isRefund
            )
        )
    }

    /// Applies usage or a refund that another node reported.
    package func applyPeerUsage(_ spent: SpentLimit, now: MonotonicTime) {
        guard let kind = RateKind.clusterWide[spent.limit] else { return }
        let cost = Double(min(spent.cost, 1 << 32))
        _ = change(kind, spent.principal, now: now) { bucket, rate in
            if spent.isRefund {
                bucket.refund(cost, rate)
            } else {
                bucket.charge(cost, rate, at: now)
            }
            return nil
        }
    }

    /// Undoes a `take` for a request that turned out not to count.
    package func refund(_ kind: RateKind, _ principal: some ByteStringRepresentable) {
        let rate = rates[kind]
        let key = Key(kind: kind, principal: ByteString(principal))
        state.withLock { state in
            // A bucket that has been evicted in the meantime was already full.
            guard let multiple = state.buckets[key]?.factor else { return }
            state.buckets[key]?.refund(1, rate.multiplied(by: multiple))
        }
        share(kind, principal, 1, isRefund: true)
    }

    private func change(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        now: MonotonicTime,
        _ body: (inout TokenBucket, GatewaySettings.Rate) -> UInt64?
    ) -> UInt64? {
        let rate = rates[kind]
        guard !rate.isUnlimited else { return nil }
        let multiple = factor(kind, ByteString(principal))
        return state.withLock { state in
            if state.buckets.count >= state.sweepAt {
                state.buckets = state.buckets.filter {
                    !$1.isFull(rates[$0.kind].multiplied(by: $1.factor), at: now)
                }
                // If most buckets are in use, do not sweep again until their number has doubled.
                state.sweepAt = max(state.sweepAt, 2 * state.buckets.count)
            }
            let key = Key(kind: kind, principal: ByteString(principal))
            func update(_ bucket: inout TokenBucket) -> UInt64? {
                bucket.resize(to: multiple)
                return body(&bucket, rate.multiplied(by: multiple))
            }
            return update(&state.buckets[key, default: TokenBucket(full: rate.burst, at: now)])
        }
    }
}
