/// A hybrid logical clock timestamp: 48 bits of milliseconds since 1970 and a 16-bit counter.
/// Timestamps are ordered by their raw value.
package struct HybridTimestamp: Hashable, Comparable, Sendable {
    package let raw: UInt64
    package init(_ raw: UInt64) { self.raw = raw }
    package init(milliseconds: UInt64, counter: UInt16 = 0) {
        raw = milliseconds << 16 | UInt64(counter)
    }
    package static let zero = HybridTimestamp(0)
    package var milliseconds: UInt64 { raw >> 16 }
    package init(_ time: WallTime, counter: UInt16 = 0) {
        self.init(milliseconds: time.milliseconds, counter: counter)
    }
    /// The physical part of the timestamp.
    package var wallTime: WallTime { WallTime(milliseconds: milliseconds) }
    package static func < (a: HybridTimestamp, b: HybridTimestamp) -> Bool { a.raw < b.raw }
}

/// A hybrid logical clock that issues strictly increasing timestamps. The caller supplies the wall
/// time.
package struct HybridClock: Sendable {
    package private(set) var last: HybridTimestamp

    package init(last: HybridTimestamp = .zero) { self.last = last }

    /// Returns a timestamp that is later than all issued or observed ones, and not earlier than
    /// `now`.
    package mutating func next(now: WallTime) -> HybridTimestamp {
        let wall = HybridTimestamp(now)
        last = wall > last ? wall : HybridTimestamp(last.raw + 1)
        return last
    }

    /// Advances the clock to a timestamp from another source, if that is later.
    package mutating func observe(_ other: HybridTimestamp) {
        if other > last { last = other }
    }

    /// How far ahead of local time another node's clock may be, in milliseconds.
    package static var aheadMax: UInt64 { 500 }

    /// Returns whether another node's timestamp is safe to observe.
    ///
    /// A timestamp far in the future would irreversibly advance every clock that observes it, so
    /// its sender is rejected and reported. Timestamps up to one millisecond past this clock's
    /// value are always accepted. If the time is set back on all nodes, their clocks can therefore
    /// continue on the counter until the wall time catches up.
    package func admits(_ other: HybridTimestamp, now: WallTime) -> Bool {
        other.milliseconds <= max(now.milliseconds + Self.aheadMax, last.milliseconds + 1)
    }
}
