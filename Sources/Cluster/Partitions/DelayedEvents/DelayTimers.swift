package import Homeserver
import Primitives

/// The timers of one partition's delayed events, which exist only in the leader's memory and only
/// for one term.
///
/// A delay of up to 60 seconds is measured in ticks, from its last restart or from the start of the
/// timer. A longer delay ends at a recorded wall-clock time. The timers form a timing wheel, so a
/// restart takes constant time and a tick visits only the timers that were due to be checked.
package struct DelayTimers: Sendable {
    /// The maximum number of events that one call of `takeDue` returns.
    package static var batchMax: Int { 64 }
    /// The time after which an event that is still pending is returned again (1 s).
    package static var retryTicks: UInt64 { 10 }
    /// The time that a restart adds to a delay (2 s). matrix-js-sdk restarts a delay of 8 s every
    /// 5 s and retries after 3 s, so without a grace period its first retry would arrive too late.
    private static var graceTicks: UInt64 { 20 }
    /// The longest time between two checks of a timer, because the wall clock can jump (60 s).
    private static var checkTicksMax: UInt64 { 600 }

    private struct Timer: Sendable {
        var timing: DelayTiming
        var startTick: UInt64
    }

    private var timers: [DelayedEventID: Timer] = [:]
    /// The timers to check at each future tick. Every timer is either here or in `due`, once.
    private var checks: [UInt64: [DelayedEventID]] = [:]
    private var checkedTick: UInt64
    /// The events that were found to be due, in the order in which they are sent.
    private var due: [DelayedEventID] = []

    /// Creates an empty set of timers at the given tick.
    package init(at tick: UInt64) { checkedTick = tick }

    var isEmpty: Bool { timers.isEmpty }

    /// Starts or replaces the timer of an event, or removes it if `timing` is nil.
    package mutating func set(_ id: DelayedEventID, _ timing: DelayTiming?, at tick: UInt64) {
        if timing != nil, timers[id] == nil { checks[checkedTick + 1, default: []].append(id) }
        timers[id] = timing.map { Timer(timing: $0, startTick: tick) }
    }

    /// Starts a delay of up to 60 seconds again, with a grace period.
    package mutating func restart(_ id: DelayedEventID, at tick: UInt64) {
        timers[id]?.startTick = tick + Self.graceTicks
    }

    /// Returns whether an event has a timer whose delay has passed.
    package func isDue(_ id: DelayedEventID, _ reading: ClockReading) -> Bool {
        ticksLeft(id, reading) == 0
    }

    /// Returns the next events whose delay has passed. An event is returned again after
    /// `retryTicks`, until it is removed or restarted.
    package mutating func takeDue(_ reading: ClockReading) -> [DelayedEventID] {
        var found: [(id: DelayedEventID, end: WallTime)] = []
        while checkedTick < reading.tick {
            checkedTick += 1
            for id in checks.removeValue(forKey: checkedTick) ?? [] {
                guard let timer = timers[id], let left = ticksLeft(id, reading) else { continue }
                if left == 0 {
                    found.append((id, timer.timing.end))
                } else {
                    checks[reading.tick + min(left, Self.checkTicksMax), default: []].append(id)
                }
            }
        }
        due += found.sorted { $0.end < $1.end }.map(\.id)
        guard !due.isEmpty else { return [] }
        let batch = Array(due.prefix(Self.batchMax))
        due.removeFirst(batch.count)
        checks[reading.tick + Self.retryTicks, default: []] += batch
        return batch.filter { isDue($0, reading) }
    }

    private func ticksLeft(_ id: DelayedEventID, _ reading: ClockReading) -> UInt64? {
        guard let timer = timers[id] else { return nil }
        func ticks(_ milliseconds: UInt64) -> UInt64 {
            let tickMilliseconds = TickCounter.tickNanoseconds / 1_000_000
            return (milliseconds + tickMilliseconds - 1) / tickMilliseconds
        }
        if timer.timing.recordsRestarts {
            return ticks(timer.timing.end.milliseconds(since: reading.wallTime))
        }
        // The tick in which the timer started had partly passed, so it does not count.
        let end = timer.startTick + ticks(timer.timing.delayMilliseconds) + 1
        return end - min(end, reading.tick)
    }
}
