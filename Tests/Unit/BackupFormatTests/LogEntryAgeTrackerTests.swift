import BackupFormat
import Primitives
import Testing

/// Tests the calculation of backup lag from the age of the oldest entry that is not backed up.
@Suite("Backup lag")
struct LogEntryAgeTrackerTests {
    private func ends(_ last: UInt64) -> [PartitionID: LogIndex] {
        [.control: LogIndex(3), PartitionID(1): LogIndex(last)]
    }

    private func at(_ nanoseconds: UInt64) -> MonotonicTime { .init(nanoseconds: nanoseconds) }

    @Test("The lag is the age of the oldest log entry that is not backed up")
    func oldest() {
        let ages = LogEntryAgeTracker()
        #expect(ages.nanoseconds(behind: [:], now: at(9)) == 0)
        for last in 1...5 as ClosedRange<UInt64> { ages.record(ends(last), now: at(last * 100)) }
        ages.record(ends(5), now: at(1_000))
        #expect(ages.nanoseconds(behind: ends(5), now: at(1_100)) == 0)
        #expect(ages.nanoseconds(behind: ends(2), now: at(1_100)) == 800)
        #expect(ages.nanoseconds(behind: [.control: LogIndex(3)], now: at(1_100)) == 1_000)
    }

    @Test("The lag remains approximately right over a long history with few stored samples")
    func days() {
        let ages = LogEntryAgeTracker()
        for last in 1...20_000 as ClosedRange<UInt64> { ages.record(ends(last), now: at(last)) }
        for age in [20, 500, 10_000, 19_999] as [UInt64] {
            let reported = ages.nanoseconds(behind: ends(20_000 - age), now: at(20_000))
            #expect((age - age / 7 - 1...age).contains(reported))
        }
    }
}
