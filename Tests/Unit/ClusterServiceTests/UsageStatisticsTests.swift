import ClusterReports
import ClusterService
import MatrixModel
import Monitoring
import Primitives
import Testing

@Suite("Usage history")
struct UsageStatisticsTests {
    private typealias Bucket = UsageHistory.Bucket

    private func usage(ofUsers numbers: Range<Int>) -> NodeUsage {
        var usage = NodeUsage(bucket: 1)
        usage.setActiveUsers(Set(numbers.map { UserID(trusted: "@user\($0):example.org") }))
        return usage
    }

    private func time(inBucket number: UInt64) -> WallTime {
        WallTime(milliseconds: number * UsageHistory.bucketMilliseconds)
    }

    @Test("A user of several nodes counts once", arguments: [0, 4, 100, 2_000, 40_000])
    func activeUsers(count: Int) {
        let usages = [usage(ofUsers: 0..<count * 3 / 4), usage(ofUsers: count / 4..<count)]
        let estimate = Int(Bucket(number: 1, summing: usages, latencyBounds: []).activeUsers)
        #expect(abs(estimate - count) <= count * 15 / 100)
    }

    @Test("Percentiles are computed from the requests of all nodes")
    func percentiles() {
        var (fast, slow) = (NodeUsage(bucket: 1), NodeUsage(bucket: 1))
        (fast.latencyCounts, slow.latencyCounts) = ([100, 0, 0], [0, 100, 0])
        let bucket = Bucket(number: 1, summing: [fast, slow], latencyBounds: [0.01, 0.11])
        #expect(bucket.requests == 200)
        #expect(bucket.latencyP50Tenths == 100)
        #expect(bucket.latencyP99Tenths == 1_080)
    }

    @Test("A merge keeps the larger counts, and the latency of the side with more requests")
    func merging() {
        var (history, one, other) = (UsageHistory(), Bucket(number: 500), Bucket(number: 500))
        (one.messages, one.requests, one.latencyP50Tenths) = (1, 9, 30)
        (other.messages, other.requests, other.latencyP50Tenths) = (2, 8, 70)
        for bucket in [one, other, one] { history.merge(bucket, at: time(inBucket: 500)) }
        one.messages = 2
        #expect(history.buckets(at: time(inBucket: 500)) == [one])
    }

    @Test("The history holds 24 hours, and ignores buckets in the future")
    func window() {
        var history = UsageHistory()
        for number in UInt32(1)...1_000 {
            history.merge(Bucket(number: number), at: time(inBucket: UInt64(number)))
        }
        for number: UInt32 in [712, 1_001] {
            history.merge(Bucket(number: number), at: time(inBucket: 1_000))
        }
        #expect(history.buckets(at: time(inBucket: 1_000)).map(\.number) == Array(713...1_000))
        #expect(history.buckets(at: time(inBucket: 1_287)).map(\.number) == [1_000])
    }

    @Test("A full backlog drops new items, and a failed write keeps the old ones in order")
    func backlog() {
        struct Unreachable: Error {}
        let backlog = Backlog<Int>()
        for item in 1...2 { backlog.add(item, limit: 3) }
        #expect(throws: Unreachable.self) {
            try backlog.drain { _ in
                for item in 3...4 { backlog.add(item, limit: 3) }
                throw Unreachable()
            }
        }
        backlog.drain { #expect($0 == [1, 2, 3]) }
        backlog.add(5, limit: 1)
        backlog.drain { #expect($0 == [5]) }
        #expect(backlog.dropped == 1)
    }
}
