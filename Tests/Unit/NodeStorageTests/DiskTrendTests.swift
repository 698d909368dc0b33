import NodeStorage
import Testing

/// Tests the prediction of a full disk.
@Suite("Disk trend")
struct DiskTrendTests {
    /// Returns the trend of a disk that also holds a large temporary file once in each hour.
    private func trend(hours: UInt64, usage: (UInt64) -> UInt64) -> DiskTrend {
        var trend = DiskTrend()
        for hour in 0...hours {
            trend.record(usedBytes: usage(hour) + hour * 9_000, hour: hour)
            trend.record(usedBytes: usage(hour), hour: hour)
        }
        return trend
    }

    @Test("Steady growth is predicted a week ahead, but not from the first hours")
    func steady() {
        let (young, old) = (trend(hours: 6) { $0 * 10 }, trend(hours: 101) { $0 * 10 })
        #expect(young.bytesPerDay == nil)
        #expect(old.bytesPerDay == 240)
        #expect(old.days(until: 500) == 1)
        #expect(old.days(until: 2_679) == 7)
        #expect(old.days(until: 2_680) == nil)
    }

    @Test("A single jump predicts nothing")
    func jump() {
        for start in UInt64(0)...60 {
            let found = trend(hours: 60) { $0 < start ? 0 : 900 }
            #expect(found.days(until: 1_000) == nil)
        }
    }
}
