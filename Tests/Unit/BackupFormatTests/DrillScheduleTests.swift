import BackupFormat
import Primitives
import Testing

/// Tests the timing of the first restore drill, weekly drills and retries.
@Suite("The restore drill schedule")
struct DrillScheduleTests {
    private static let hour: UInt64 = 3_600_000
    private static let day = 24 * hour
    private static let start = 20_000 * day

    private func isDue(
        after: UInt64,
        last: UInt64? = start,
        isDone: Bool = true,
        hour: Int = 12
    ) -> Bool {
        DrillSchedule.isDue(
            startedAt: WallTime(milliseconds: Self.start),
            last: last.map(WallTime.init(milliseconds:)),
            isDone: isDone,
            now: WallTime(milliseconds: Self.start + after),
            hour: hour
        )
    }

    @Test("The first drill is due a minute after a backup starts, not immediately")
    func first() {
        #expect(!isDue(after: 1_000, last: nil))
        #expect(isDue(after: 60_000, last: nil))
    }

    @Test("A drill is due weekly at night, or at any hour once it is a day late")
    func weekly() {
        #expect(!isDue(after: 6 * Self.day, hour: 3))
        #expect(isDue(after: 7 * Self.day - Self.hour, hour: 3))
        #expect(!isDue(after: 7 * Self.day + Self.hour))
        #expect(isDue(after: 8 * Self.day))
    }

    @Test("A drill that failed or lacked space is retried the next night")
    func again() {
        #expect(!isDue(after: Self.hour, isDone: false, hour: 3))
        #expect(isDue(after: Self.day, isDone: false, hour: 3))
        #expect(isDue(after: 2 * Self.day, isDone: false))
    }

    @Test("A last drill time far in the future does not postpone drills")
    func wrongClock() {
        #expect(!isDue(after: 0, last: Self.start + Self.hour))
        #expect(isDue(after: 0, last: Self.start + 400 * Self.day))
    }
}
