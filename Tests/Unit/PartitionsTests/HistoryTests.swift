import Homeserver
import KeyValue
import MatrixModel
import Partitions
import Primitives
import Projections
import Raft
import Testing

/// Tests the invariant on which point-in-time recovery depends: all logs cut at one timestamp form
/// a consistent state.
@Suite("Histories cut at every timestamp")
struct HistoryTests {
    /// Generates a history of several clients on a node with clock jumps, leader changes and power
    /// failures. The seed determines the history.
    private func history(seed: UInt64) throws -> (History, PartitionMap) {
        var random = SeededGenerator(seed: seed)
        let disks = Disks()
        func host(_ before: TestScheduler?) throws -> TestScheduler {
            var settings = SchedulerSettings()
            settings.acknowledgementBatchSize = 2
            return try TestScheduler(
                disks,
                seed: random.next(),
                milliseconds: 1_700_000_000_000 + random.next() % 10_000,
                settings: settings,
                hasClockJumps: true,
                proposedAt: before?.proposedAt ?? [:]
            )
        }
        var now = try host(nil)
        var workload = RandomWorkload()
        for _ in 0..<120 {
            do {
                switch random.next() % 20 {
                case 0: now.stepsLeft = Int(random.next() % 12)
                case 1:
                    let partition = now.map.all[Int(random.next() % 3)]
                    let end = now.inspect(partition) { $0.raft.last.index }
                    try now.follow(partition, behind: end)
                    now.campaign(partition)
                default: break
                }
                if let (command, partition) = try workload.nextCommand(&random, now.rows) {
                    _ = now.submit(command, to: partition)
                }
                for _ in 0..<random.next() % 6 { try now.pass() }
            } catch is TestScheduler.PowerCut {
                disks.crash()
                now = try host(now)
            }
        }
        return (try History(now), now.map)
    }

    @Test(
        "No cut contains an effect without its cause or loses a message",
        arguments: UInt64(1)...12
    )
    func consistent(seed: UInt64) throws {
        let (history, map) = try history(seed: seed)
        #expect(try history.flaws(map) == [])
    }

    @Test("The checker detects a partition that ignores the clocks of incoming messages")
    func withoutClocks() throws {
        var found: Set<String> = []
        for seed in 1...6 as ClosedRange<UInt64> {
            let (history, map) = try history(seed: seed)
            for flaw in try history.withoutCarriedClocks().flaws(map) {
                found.insert(String("\(flaw)".prefix { $0 != "(" }))
            }
        }
        #expect(found.contains("effectWithoutCause"), "\(found)")
        #expect(found.contains("messageNowhere"), "\(found)")
        #expect(found.contains("memberWithoutAccount"), "\(found)")
    }
}
