package import Primitives

/// Tells how many of Raft's ticks have passed, by a clock that only goes forward. A thread that was
/// held up tells its turn all that it missed: lease reads and quorum checks rest on ticks, and a
/// promise that ran out meanwhile must not count as fresh.
package struct TickPace: Sendable {
    /// Raft's tick: 100 ms.
    package static var tickNanoseconds: UInt64 { 100_000_000 }
    /// Told at most at once: 10 s. No election, lease or wait counted in ticks lasts longer, so what
    /// more there was would change nothing.
    package static var ticksMax: UInt64 { 100 }

    /// When the next tick is due.
    package private(set) var next: MonotonicTime

    package init(startingAt now: MonotonicTime) {
        next = now.adding(nanoseconds: Self.tickNanoseconds)
    }

    /// The ticks that have passed since the last call.
    package mutating func ticks(until now: MonotonicTime) -> Int {
        guard now >= next else { return 0 }
        let passed = now.nanoseconds(since: next) / Self.tickNanoseconds + 1
        next = next.adding(nanoseconds: passed * Self.tickNanoseconds)
        return Int(min(passed, Self.ticksMax))
    }
}
