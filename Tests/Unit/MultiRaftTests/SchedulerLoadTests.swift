import MultiRaft
import Primitives
import Testing

/// Tests of how the scheduler classifies its load.
@Suite("Scheduler load")
struct SchedulerLoadTests {
    private var load = SchedulerLoad(startingAt: .zero)
    private var now = MonotonicTime.zero

    /// Records equal passes for two seconds. The times are in microseconds.
    private mutating func run(every period: UInt64, lasting duration: UInt64, entries: Int) {
        for _ in 0..<2_000_000 / period {
            let start = now.adding(nanoseconds: (period - duration) * 1_000)
            now = start.adding(nanoseconds: duration * 1_000)
            load.recordPass(from: start, to: now, entries: entries)
        }
    }

    @Test("Only passes with few entries are light, however busy the scheduler is")
    mutating func senders() {
        run(every: 1_000, lasting: 500, entries: 10)
        #expect(load.busyNanoseconds == 1_000_000_000)
        #expect(!load.isLight)
        run(every: 500, lasting: 400, entries: 1)
        #expect(load.isLight && load.isBusy)
    }

    @Test("A scheduler is no longer busy when it has time to spare")
    mutating func busy() {
        run(every: 4_000, lasting: 4_000, entries: 50)
        #expect(load.isBusy)
        run(every: 10_000, lasting: 500, entries: 10)
        #expect(!load.isBusy)
    }

    @Test("Only passes that append entries count as frequent writes")
    mutating func frequentWrites() {
        run(every: 10_000, lasting: 100, entries: 1)
        #expect(load.writesFrequently)
        run(every: 10_000, lasting: 100, entries: 0)
        #expect(!load.writesFrequently)
    }
}
