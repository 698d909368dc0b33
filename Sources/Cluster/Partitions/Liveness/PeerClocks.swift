import Primitives

/// The time of the other nodes, held against this one's. Whose time is far ahead records what nobody takes
/// over, and would drag all others along where it is (architecture 2.7).
///
/// What a node said is carried on by ticks, which no correction of the machine's time moves: so a jump of
/// this node's own time shows at once.
struct PeerClocks: Sendable {
    private struct Reading: Sendable {
        let node: NodeID
        /// Its time less what has passed here since the host's start, newest first. Delay on the way only
        /// ever makes it smaller, so the highest of a few is closest to the truth.
        var bases: [Int64]
        var tick: UInt64
    }

    private static let readingsMax = 8
    /// Who was not heard for so long is no witness: 10 s.
    private static let silentTicks: UInt64 = 100

    private var readings: [Reading] = []
    /// Like a reading's base, of most nodes, while they are far off this one.
    private var agreedBase: Int64?
    /// Who had that time when last heard.
    private var witnesses: [NodeID] = []
    /// Of the control plane, this node among them if it is one.
    var voters: [NodeID] = []

    private static func passed(_ tick: UInt64) -> Int64 {
        Int64(tick * (TickPace.tickNanoseconds / 1_000_000))
    }

    mutating func note(_ node: NodeID, wallTime: WallTime, tick: UInt64) {
        // Clocks have 48 bits of milliseconds.
        let base = Int64(min(wallTime.milliseconds, 1 << 48)) - Self.passed(tick)
        guard let place = readings.firstIndex(where: { $0.node == node }) else {
            readings.append(Reading(node: node, bases: [base], tick: tick))
            return
        }
        readings[place].tick = tick
        readings[place].bases.insert(base, at: 0)
        if readings[place].bases.count > Self.readingsMax { readings[place].bases.removeLast() }
    }

    /// Whether a node takes the same for the time as this one does, by what it said last.
    func agrees(_ node: NodeID, now: WallTime, tick: UInt64) -> Bool {
        guard let reading = readings.first(where: { $0.node == node }),
            tick - reading.tick < Self.silentTicks, let base = reading.bases.max()
        else { return false }
        let ahead = base + Self.passed(tick) - Int64(clamping: now.milliseconds)
        return ahead.magnitude <= HybridClock.aheadMax
    }

    /// Whether this node's time is right for sure where it seems to be: two others are heard, or one that agrees.
    private func canJudge(now: WallTime, tick: UInt64) -> Bool {
        let heard = readings.filter { tick - $0.tick < Self.silentTicks }
        return heard.count > 1
            || heard.contains { agrees($0.node, now: now, tick: tick) }
    }

    /// How far most nodes are ahead of this one where that is more than clocks may differ; else zero. Where too few
    /// are heard to know who is wrong, what most said before still holds, and those of them who are left tell the time.
    func offMilliseconds(now: WallTime, tick: UInt64) -> Int64 {
        let wall = Int64(clamping: now.milliseconds)
        // Asked in every turn: where all is well, it costs no allocation.
        let isWell = readings.allSatisfy {
            tick - $0.tick >= Self.silentTicks
                || agrees($0.node, now: now, tick: tick)
        }
        let ahead = isWell ? 0 : aheadMilliseconds(now: now, tick: tick)
        let seemsOff = ahead.magnitude > HybridClock.aheadMax
        if seemsOff {
            // From a time that is too late there is no way back: that takes a majority of the voters.
            let agreeing = nodes(at: wall + ahead, tick: tick).count(where: voters.contains)
            if ahead < 0 || 2 * agreeing > voters.count { return ahead }
        }
        guard let agreedBase, seemsOff || !canJudge(now: now, tick: tick)
        else { return 0 }
        let left = readings.filter {
            tick - $0.tick < Self.silentTicks && witnesses.contains($0.node)
        }
        let base = left.compactMap { $0.bases.max() }.min() ?? agreedBase
        let off = base + Self.passed(tick) - wall
        return off.magnitude > HybridClock.aheadMax ? off : 0
    }

    /// The same, and keeps it in mind for when they fall silent.
    mutating func judge(now: WallTime, tick: UInt64) -> Int64 {
        let off = offMilliseconds(now: now, tick: tick)
        guard off != 0 else {
            (agreedBase, witnesses) = (nil, [])
            return 0
        }
        let agreed = Int64(clamping: now.milliseconds) + off
        agreedBase = agreed - Self.passed(tick)
        let agreeing = nodes(at: agreed, tick: tick)
        if !agreeing.isEmpty { witnesses = agreeing }
        return off
    }

    /// The others that take this for the time.
    private func nodes(at milliseconds: Int64, tick: UInt64) -> [NodeID] {
        readings.map(\.node).filter {
            agrees($0, now: WallTime(milliseconds: UInt64(clamping: milliseconds)), tick: tick)
        }
    }

    /// How far most nodes are ahead of this one, itself among them; below zero where they are behind. Of
    /// two, nobody knows who is wrong: each believes itself.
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
