package import Primitives

/// A measurement of the scheduler's recent passes, which decides when inputs wait to form batches.
///
/// Each pass, `fsync` and message to a peer has a fixed cost. Waiting spreads that cost over more
/// entries, but on a node with little work it would only add latency.
package struct SchedulerLoad: Sendable {
    private static var windowNanoseconds: UInt64 { 250_000_000 }
    private static var quickNanoseconds: UInt64 { 1_000_000 }
    private static var gatherNanoseconds: UInt64 { 1_000_000 }
    private static var lightEntriesMax: Int { 2 }
    private static var gatherEntriesMin: Int { 6 }
    private static var busyPercentMin: UInt64 { 25 }
    private static var frequentWritesPerSecond: UInt64 { 50 }

    /// The total duration of all passes, including the time for which they waited for a core.
    package private(set) var busyNanoseconds: UInt64 = 0
    private var window: (start: MonotonicTime, busyNanoseconds: UInt64, writes: UInt64)
    /// Moving averages over the last few windows.
    private var busyPercent: UInt64 = 0
    private var writesPerSecond: UInt64 = 0
    /// A decaying maximum of the number of entries that recent passes appended.
    private var entries = 0
    private var lastPass: (start: MonotonicTime, end: MonotonicTime)

    package init(startingAt now: MonotonicTime) {
        window = (now, 0, 0)
        lastPass = (now, now)
    }

    /// Records a pass and the number of entries that it appended to the logs.
    package mutating func recordPass(from start: MonotonicTime, to end: MonotonicTime, entries: Int)
    {
        lastPass = (start, end)
        let duration = end.nanoseconds(since: start)
        busyNanoseconds += duration
        window.busyNanoseconds += duration
        if entries > 0 {
            self.entries = max(entries, self.entries * 7 / 8)
            window.writes += 1
        }
        let elapsed = end.nanoseconds(since: window.start)
        guard elapsed >= Self.windowNanoseconds else { return }
        busyPercent = (busyPercent + window.busyNanoseconds * 100 / elapsed) / 2
        writesPerSecond = (writesPerSecond + window.writes * 1_000_000_000 / elapsed) / 2
        window = (end, 0, 0)
    }

    /// Whether passes are short and small, so that a thread that submits an input may run the pass
    /// itself.
    package var isLight: Bool {
        entries <= Self.lightEntriesMax
            && lastPass.end.nanoseconds(since: lastPass.start) < Self.quickNanoseconds
    }

    /// Whether background work should yield to writes. The threshold is low, because the other
    /// threads need several times the scheduler's time for the same writes.
    package var isBusy: Bool { busyPercent >= Self.busyPercentMin }

    /// Whether the next write is so near that a write without urgency should wait to join it.
    package var writesFrequently: Bool { writesPerSecond >= Self.frequentWritesPerSecond }

    /// The time until which inputs should accumulate for the next pass, or nil if they should not.
    /// A few senders gain nothing from waiting, and a long pass has already collected a batch.
    package var gatherEnd: MonotonicTime? {
        guard isBusy, entries >= Self.gatherEntriesMin else { return nil }
        let end = min(
            lastPass.end.adding(nanoseconds: Self.gatherNanoseconds),
            lastPass.start.adding(nanoseconds: 2 * Self.gatherNanoseconds)
        )
        return end > lastPass.end ? end : nil
    }
}
