/// A hybrid logical clock value: 48 bits of milliseconds since 1970, 16 bits of counter
/// (architecture 2.7). Compares like its raw value.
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

/// Hands out ever-growing timestamps. Wall time comes in as a parameter.
package struct HybridClock: Sendable {
    package private(set) var last: HybridTimestamp

    package init(last: HybridTimestamp = .zero) { self.last = last }

    /// A timestamp above everything handed out or observed, and not below `now`.
    package mutating func next(now: WallTime) -> HybridTimestamp {
        let wall = HybridTimestamp(now)
        last = wall > last ? wall : HybridTimestamp(last.raw + 1)
        return last
    }

    /// Moves past a timestamp that came from elsewhere.
    package mutating func observe(_ other: HybridTimestamp) {
        if other > last { last = other }
    }

    /// How far ahead of local time another node's clock may be, in milliseconds.
    package static var aheadMax: UInt64 { 500 }

    /// Whether a timestamp of another node may be observed. One that is too far ahead of local time
    /// would take every clock that hears of it along, and there is no way back: whoever brings it
    /// is refused, and named.
    ///
    /// What this clock has reached is no news, nor is its next millisecond: where every node's time
    /// was set back, their clocks go on by counting until time has caught up.
    package func admits(_ other: HybridTimestamp, now: WallTime) -> Bool {
        other.milliseconds <= max(now.milliseconds + Self.aheadMax, last.milliseconds + 1)
    }
}
