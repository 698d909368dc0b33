package import Partitions
package import Primitives
import Synchronization

/// A token bucket. Time comes in.
struct TokenBucket: Sendable {
    private var tokens: Double
    private var filledAt: MonotonicTime
    /// Taken since the other nodes were told.
    private var untold = 0.0

    init(full burst: Double, at now: MonotonicTime) {
        tokens = burst
        filledAt = now
    }

    /// Takes `cost` tokens, or says in how many milliseconds they will be there. A cost above the
    /// burst is taken from a full bucket, which then owes. A burst of zero means never.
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

    /// What the other nodes are to be told by now, if they hear of it after every `step`.
    mutating func tell(_ cost: Double, after step: Double) -> Double? {
        untold += cost
        guard untold >= step else { return nil }
        defer { untold = 0 }
        return untold
    }

    /// The longest wait that is told, in milliseconds, also where there will never be a token.
    static let waitMax: UInt64 = 30 * 86_400_000

    /// Milliseconds until `needed` tokens are there, which are not yet.
    private func wait(for needed: Double, _ rate: GatewaySettings.Rate) -> UInt64 {
        let milliseconds = ((needed - tokens) / rate.perSecond * 1_000).rounded(.up)
        // Also false for what is no number, as without a refill.
        guard milliseconds < Double(Self.waitMax) else { return Self.waitMax }
        return UInt64(max(milliseconds, 0))
    }

    /// Somebody else let it pass: the bucket may owe up to another full one.
    mutating func owe(_ cost: Double, _ rate: GatewaySettings.Rate, at now: MonotonicTime) {
        fill(rate, at: now)
        tokens = max(tokens - cost, -rate.burst)
    }

    mutating func giveBack(_ cost: Double, _ rate: GatewaySettings.Rate) {
        tokens = min(rate.burst, tokens + cost)
    }

    func isFull(_ rate: GatewaySettings.Rate, at now: MonotonicTime) -> Bool {
        var copy = self
        copy.fill(rate, at: now)
        return copy.tokens >= rate.burst
    }

    private mutating func fill(_ rate: GatewaySettings.Rate, at now: MonotonicTime) {
        // Threads read the clock before they take turns here.
        guard now > filledAt else { return }
        tokens = min(
            rate.burst,
            tokens + Double(now.milliseconds - filledAt.milliseconds) / 1_000 * rate.perSecond
        )
        filledAt = now
    }
}

/// Token buckets by kind and principal (a user, or an address where there is no user yet). A bucket
/// that is full says no more than one that is not there, so those are forgotten when many are kept.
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
    private let tell: @Sendable (SpentLimit) -> Void
    private let state: Mutex<State>

    /// - Parameters:
    ///   - bucketsMax: above it full buckets are looked for and dropped.
    ///   - tell: what was used up of limits that hold for the cluster.
    package init(
        _ rates: GatewaySettings.Rates,
        bucketsMax: Int = 50_000,
        tell: @escaping @Sendable (SpentLimit) -> Void = { _ in }
    ) {
        self.rates = rates
        self.tell = tell
        state = Mutex(State(sweepAt: bucketsMax))
    }

    /// Takes from a bucket. Nil when it was granted, else the milliseconds to wait.
    package func take(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double = 1,
        now: MonotonicTime
    ) -> UInt64? {
        var told: Double?
        let wait = change(kind, principal, now: now) { bucket, rate in
            let wait = bucket.take(cost, rate, at: now)
            if wait == nil, let step = kind.toldAfter { told = bucket.tell(cost, after: step) }
            return wait
        }
        if let told { share(kind, principal, told, isGivenBack: false) }
        return wait
    }

    /// What `take` would say. Nothing is taken.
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

    /// Takes what was used up already: up to another full bucket is owed.
    package func owe(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double,
        now: MonotonicTime
    ) {
        var told: Double?
        _ = change(kind, principal, now: now) { bucket, rate in
            bucket.owe(cost, rate, at: now)
            if let step = kind.toldAfter { told = bucket.tell(cost, after: step) }
            return nil
        }
        if let told { share(kind, principal, told, isGivenBack: false) }
    }

    private func share(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        _ cost: Double,
        isGivenBack: Bool
    ) {
        guard kind.isForCluster, !rates[kind].isLifted else { return }
        tell(
            SpentLimit(
                limit: ByteString(kind.rawValue),
                principal: ByteString(principal),
                cost: UInt64(cost.rounded(.up)),
                isGivenBack: isGivenBack
            )
        )
    }

    /// Takes in what another node let pass, or found not to count.
    package func hear(_ spent: SpentLimit, now: MonotonicTime) {
        guard let kind = RateKind(rawValue: spent.limit.raw), kind.isForCluster else { return }
        let cost = Double(min(spent.cost, 1 << 32))
        _ = change(kind, spent.principal, now: now) { bucket, rate in
            if spent.isGivenBack {
                bucket.giveBack(cost, rate)
            } else {
                bucket.owe(cost, rate, at: now)
            }
            return nil
        }
    }

    /// Undoes a `take` of what turned out not to count.
    package func giveBack(_ kind: RateKind, _ principal: some ByteStringRepresentable) {
        let rate = rates[kind]
        // A bucket that was dropped meanwhile was full.
        state.withLock {
            $0.buckets[Key(kind: kind, principal: ByteString(principal))]?.giveBack(1, rate)
        }
        share(kind, principal, 1, isGivenBack: true)
    }

    private func change(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        now: MonotonicTime,
        _ body: (inout TokenBucket, GatewaySettings.Rate) -> UInt64?
    ) -> UInt64? {
        let rate = rates[kind]
        guard !rate.isLifted else { return nil }
        return state.withLock { state in
            if state.buckets.count >= state.sweepAt {
                state.buckets = state.buckets.filter {
                    !$1.isFull(rates[$0.kind], at: now)
                }
                // Many that are all in use: look again when there are twice as many.
                state.sweepAt = max(state.sweepAt, 2 * state.buckets.count)
            }
            return body(
                &state.buckets[
                    Key(kind: kind, principal: ByteString(principal)),
                    default: TokenBucket(full: rate.burst, at: now)
                ],
                rate
            )
        }
    }
}
