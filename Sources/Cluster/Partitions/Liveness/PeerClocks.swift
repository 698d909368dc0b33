import Primitives

/// An estimator of the clock skew between this node and its peers. A node whose clock is far ahead
/// would write timestamps that the others reject, or that drag their clocks forward.
///
/// A peer's reported time is extrapolated with ticks, which corrections of the wall clock do not
/// affect. A jump of the local clock is therefore detected immediately.
struct PeerClocks: Sendable {
    private struct Reading: Sendable {
        let node: NodeID
        /// The peer's time minus the time elapsed since the scheduler started, newest first.
        /// Network delay can only reduce a sample, so the highest of several is the most accurate.
        var bases: [Int64]
        var tick: UInt64
    }

    private static let readingsMax = 8
    /// Readings from a peer that has been silent for this long (10 s) are ignored.
    private static let silentTicks: UInt64 = 100

    private var readings: [Reading] = []
    /// The majority's base, in the sense of `Reading.bases`, while the local clock is far from it.
    private var agreedBase: Int64?
    /// The peers that agreed with that time in their last heartbeats.
    private var agreeingNodes: [NodeID] = []
    /// The voters of the control partition, including this node if it is one.
    var voters: [NodeID] = []

    private static func passed(_ tick: UInt64) -> Int64 {
        Int64(tick * (TickCounter.tickNanoseconds / 1_000_000))
    }

    mutating func note(_ node: NodeID, wallTime: WallTime, tick: UInt64) {
        // Hybrid timestamps have 48 bits of milliseconds.
        let base = Int64(min(wallTime.milliseconds, 1 << 48)) - Self.passed(tick)
        guard let position = readings.firstIndex(where: { $0.node == node }) else {
            readings.append(Reading(node: node, bases: [base], tick: tick))
            return
        }
        readings[position].tick = tick
        readings[position].bases.insert(base, at: 0)
        if readings[position].bases.count > Self.readingsMax {
            readings[position].bases.removeLast()
        }
    }

    /// Returns whether the recently reported time of `node` is within the permitted skew of `now`.
    func agrees(_ node: NodeID, now: WallTime, tick: UInt64) -> Bool {
        guard let reading = readings.first(where: { $0.node == node }),
            tick - reading.tick < Self.silentTicks, let base = reading.bases.max()
        else { return false }
        let ahead = base + Self.passed(tick) - Int64(clamping: now.milliseconds)
        return ahead.magnitude <= HybridClock.aheadMax
    }

    /// Returns whether there is enough evidence to trust a local clock that appears correct: two
    /// peers have reported recently, or one that agrees.
    private func canVerifyClock(now: WallTime, tick: UInt64) -> Bool {
        let recent = readings.filter { tick - $0.tick < Self.silentTicks }
        return recent.count > 1
            || recent.contains { agrees($0.node, now: now, tick: tick) }
    }

    /// Returns how far the majority's time is ahead of the local clock, in milliseconds, or zero if
    /// that is within the permitted skew.
    ///
    /// If too few peers report to determine which clock is wrong, the previous majority's time
    /// still applies, and its remaining members supply the time.
    func offMilliseconds(now: WallTime, tick: UInt64) -> Int64 {
        let wall = Int64(clamping: now.milliseconds)
        // This runs in every iteration, so the normal case must not allocate.
        let allAgree = readings.allSatisfy {
            tick - $0.tick >= Self.silentTicks
                || agrees($0.node, now: now, tick: tick)
        }
        let ahead = allAgree ? 0 : aheadMilliseconds(now: now, tick: tick)
        let seemsOff = ahead.magnitude > HybridClock.aheadMax
        if seemsOff {
            // Moving the time forward cannot be undone, so it requires a majority of the voters.
            let agreeing = nodes(at: wall + ahead, tick: tick).count(where: voters.contains)
            if ahead < 0 || 2 * agreeing > voters.count { return ahead }
        }
        guard let agreedBase, seemsOff || !canVerifyClock(now: now, tick: tick)
        else { return 0 }
        let left = readings.filter {
            tick - $0.tick < Self.silentTicks && agreeingNodes.contains($0.node)
        }
        let base = left.compactMap { $0.bases.max() }.min() ?? agreedBase
        let off = base + Self.passed(tick) - wall
        return off.magnitude > HybridClock.aheadMax ? off : 0
    }

    /// Returns the same as `offMilliseconds(now:tick:)` and stores the majority's time in case the
    /// peers stop reporting.
    mutating func updateOffset(now: WallTime, tick: UInt64) -> Int64 {
        let off = offMilliseconds(now: now, tick: tick)
        guard off != 0 else {
            (agreedBase, agreeingNodes) = (nil, [])
            return 0
        }
        let agreed = Int64(clamping: now.milliseconds) + off
        agreedBase = agreed - Self.passed(tick)
        let agreeing = nodes(at: agreed, tick: tick)
        if !agreeing.isEmpty { agreeingNodes = agreeing }
        return off
    }

    /// Returns the peers whose clocks agree with the given time.
    private func nodes(at milliseconds: Int64, tick: UInt64) -> [NodeID] {
        readings.map(\.node).filter {
            agrees($0, now: WallTime(milliseconds: UInt64(clamping: milliseconds)), tick: tick)
        }
    }

    /// Returns the median offset of all clocks, including the local one, from the local clock. It
    /// is negative if the majority is behind. With two nodes, neither can determine which is wrong,
    /// so each trusts its own clock.
    func aheadMilliseconds(now: WallTime, tick: UInt64) -> Int64 {
        var ahead: [Int64] = [0]
        for reading in readings where tick - reading.tick < Self.silentTicks {
            guard let base = reading.bases.max() else { continue }
            ahead.append(base + Self.passed(tick) - Int64(clamping: now.milliseconds))
        }
        ahead.sort()
        let (lower, upper) = (ahead[(ahead.count - 1) / 2], ahead[ahead.count / 2])
        return lower.magnitude < upper.magnitude ? lower : upper
    }
}
