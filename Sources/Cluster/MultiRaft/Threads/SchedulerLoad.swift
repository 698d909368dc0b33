package import Primitives

/// A measurement of the scheduler's recent passes, which decides when work without urgency waits.
package struct SchedulerLoad: Sendable {
    private static var windowNanoseconds: UInt64 { 250_000_000 }
    private static var quickNanoseconds: UInt64 { 1_000_000 }
    private static var lightEntriesMax: Int { 2 }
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
    private var lastPassNanoseconds: UInt64 = 0

    package init(startingAt now: MonotonicTime) {
        window = (now, 0, 0)
    }

    /// Records a pass and the number of entries that it appended to the logs.
    package mutating func recordPass(from start: MonotonicTime, to end: MonotonicTime, entries: Int)
    {
        let duration = end.nanoseconds(since: start)
        lastPassNanoseconds = duration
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
        entries <= Self.lightEntriesMax && lastPassNanoseconds < Self.quickNanoseconds
    }

    /// Whether background work should yield to writes. The threshold is low, because the other
    /// threads need several times the scheduler's time for the same writes.
    package var isBusy: Bool { busyPercent >= Self.busyPercentMin }

    /// Whether writes are so frequent that background work should yield to them.
    package var writesFrequently: Bool { writesPerSecond >= Self.frequentWritesPerSecond }
}
