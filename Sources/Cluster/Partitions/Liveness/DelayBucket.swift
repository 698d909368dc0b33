/// A leaky bucket of the delays of a periodic event. Only punctual events drain it, so a link that
/// stalls repeatedly and then falls silent does not appear to recover.
struct DelayBucket: Sendable {
    /// A shorter delay is normal on a busy machine, and is ignored.
    private static let toleranceMilliseconds: UInt64 = 100
    /// A longer delay counts as this much, so that one outage does not look like a lasting fault.
    static let delayMillisecondsMax: UInt64 = 1_000
    private static let capacityMilliseconds: UInt64 = 3_000

    private(set) var milliseconds: UInt64 = 0

    /// Records an event that came `gap` milliseconds after the previous one.
    mutating func record(gap: UInt64, expected: UInt64) {
        if gap > expected + Self.toleranceMilliseconds {
            let delay = min(gap - expected, Self.delayMillisecondsMax)
            milliseconds = min(milliseconds + delay, Self.capacityMilliseconds)
        } else {
            milliseconds -= min(milliseconds, gap / 4)
        }
    }
}
