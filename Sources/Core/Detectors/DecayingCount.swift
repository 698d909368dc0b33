import Primitives

let minuteMilliseconds: UInt64 = 60_000
let hourMilliseconds = 60 * minuteMilliseconds

/// Returns approximately `exp(-elapsed / window)`, the factor by which a count decays.
///
/// A count that decays in this way approximates the number of events in the latest `window`, and
/// needs no list of the events.
func decay(after elapsed: UInt64, window: UInt64) -> Double {
    let x = Double(elapsed) / Double(window)
    return 1 / (1 + x * (1 + x * (0.5 + x * (1.0 / 6 + x / 24))))
}

/// An exponentially decaying count of events.
struct DecayingCount: Evictable {
    private let window: UInt64
    private var value = 0.0
    private var updatedAt = WallTime.zero

    /// Creates a count of the events of approximately the latest `window` milliseconds.
    init(window: UInt64) { self.window = window }

    func value(at now: WallTime) -> Double {
        value * decay(after: now.milliseconds(since: updatedAt), window: window)
    }

    func weight(at now: WallTime) -> Double { value(at: now) }

    /// Adds an amount, which may be negative, and returns the new count. It is never below zero.
    @discardableResult
    mutating func add(_ amount: Double, at now: WallTime) -> Double {
        value = max(0, value(at: now) + amount)
        updatedAt = max(updatedAt, now)
        return value
    }

    mutating func reset() { value = 0 }
}
