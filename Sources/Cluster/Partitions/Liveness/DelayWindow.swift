/// The sum of the delays of a periodic event during the last 30 rounds of `ImpairmentDetector`,
/// which is six seconds of running time.
struct DelayWindow: Sendable {
    /// A shorter delay is normal on a busy machine, and is ignored.
    private static let toleranceMilliseconds: UInt64 = 100
    /// A longer delay counts as this much, so that one outage does not look like a lasting fault.
    static let delayMillisecondsMax: UInt64 = 400

    private var rounds = [UInt64](repeating: 0, count: 30)
    private var current = 0
    private(set) var milliseconds: UInt64 = 0

    mutating func record(milliseconds delay: UInt64) {
        guard delay > Self.toleranceMilliseconds else { return }
        let counted = min(delay, Self.delayMillisecondsMax)
        rounds[current] += counted
        milliseconds += counted
    }

    /// Starts the next round and drops the oldest one.
    mutating func advance() {
        current = (current + 1) % rounds.count
        milliseconds -= rounds[current]
        rounds[current] = 0
    }
}
