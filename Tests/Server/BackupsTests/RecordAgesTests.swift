import Backups
import Primitives
import Testing

@Suite("How long records wait for a backup")
struct RecordAgesTests {
    private func ends(_ last: UInt64) -> [PartitionID: LogIndex] {
        [.control: LogIndex(3), PartitionID(1): LogIndex(last)]
    }

    private func at(_ nanoseconds: UInt64) -> MonotonicTime { .init(nanoseconds: nanoseconds) }

    @Test("Since the first of them was seen, whatever came after it")
    func oldest() {
        let ages = RecordAges()
        #expect(ages.nanoseconds(behind: [:], now: at(9)) == 0)
        for last in 1...5 as ClosedRange<UInt64> { ages.note(ends(last), now: at(last * 100)) }
        ages.note(ends(5), now: at(1_000))
        #expect(ages.nanoseconds(behind: ends(5), now: at(1_100)) == 0)
        #expect(ages.nanoseconds(behind: ends(2), now: at(1_100)) == 800)
        #expect(ages.nanoseconds(behind: [.control: LogIndex(3)], now: at(1_100)) == 1_000)
    }

    @Test("Nearly as well after days, with few looks in memory")
    func days() {
        let ages = RecordAges()
        for last in 1...20_000 as ClosedRange<UInt64> { ages.note(ends(last), now: at(last)) }
        for age in [20, 500, 10_000, 19_999] as [UInt64] {
            let told = ages.nanoseconds(behind: ends(20_000 - age), now: at(20_000))
            #expect((age - age / 7 - 1...age).contains(told))
        }
    }
}
