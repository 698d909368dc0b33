package import Primitives

/// A counter that converts monotonic time into Raft ticks.
///
/// After a delay, a thread passes all missed ticks to the scheduler. Lease reads and quorum checks
/// depend on ticks, and support that expired during the delay must not count as valid.
package struct TickCounter: Sendable {
    /// The duration of a Raft tick (100 ms).
    package static var tickNanoseconds: UInt64 { 100_000_000 }
    /// The maximum number of ticks reported at once (10 s). No election, lease or wait counted in
    /// ticks lasts longer, so further ticks would change nothing.
    package static var ticksMax: UInt64 { 100 }

    /// The time at which the next tick is due.
    package private(set) var next: MonotonicTime

    package init(startingAt now: MonotonicTime) {
        next = now.adding(nanoseconds: Self.tickNanoseconds)
    }

    /// Returns the number of ticks that have elapsed since the last call, up to `ticksMax`.
    package mutating func ticks(until now: MonotonicTime) -> Int {
        guard now >= next else { return 0 }
        let passed = now.nanoseconds(since: next) / Self.tickNanoseconds + 1
        next = next.adding(nanoseconds: passed * Self.tickNanoseconds)
        return Int(min(passed, Self.ticksMax))
    }
}
