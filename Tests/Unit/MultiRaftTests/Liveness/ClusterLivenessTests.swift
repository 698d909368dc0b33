import KeyValue
import MessageLog
import Partitions
import Primitives
import Raft
import Testing

import MultiRaft

/// Tests of failure detection, failover times and clock skew between nodes.
@Suite("Cluster liveness")
struct ClusterLivenessTests {
    private func settled(_ seed: UInt64 = 1) throws -> WatchedCluster {
        let cluster = try WatchedCluster(seed: seed)
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: [0, 1, 2]) } != nil)
        try cluster.run(milliseconds: 3_000)
        return cluster
    }

    @Test("Idle replicas quiesce while nodes keep sending coalesced heartbeats")
    func quiescence() throws {
        let cluster = try settled()
        let (messages, heartbeats) = (cluster.raftMessages, cluster.heartbeats)
        let terms = cluster.partitions.map { cluster.status(0, $0)?.term }
        try cluster.run(milliseconds: 10_000)
        #expect(cluster.raftMessages == messages)
        #expect(
            (250...350).contains(cluster.heartbeats - heartbeats),
            "5 a second, from each to each"
        )
        #expect(cluster.partitions.map { cluster.status(0, $0)?.term } == terms)
    }

    @Test("Other nodes take over a crashed node's leaderships within 6 s")
    func gone() throws {
        for seed in 1...3 as ClosedRange<UInt64> {
            let cluster = try settled(seed)
            let leader = try #require(cluster.leader(of: PartitionID(1)))
            let others = [0, 1, 2].filter { $0 != leader }
            cluster.crash(leader)
            let time = try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: others) }
            #expect(try #require(time) < 6_000)
        }
    }

    @Test("Other nodes take over within 400 ms when they learn that the leader has exited")
    func exited() throws {
        for seed in 1...3 as ClosedRange<UInt64> {
            let cluster = try settled(seed)
            let leader = try #require(cluster.leader(of: PartitionID(1)))
            let others = [0, 1, 2].filter { $0 != leader }
            cluster.crash(leader)
            try cluster.run(milliseconds: 50)
            for machine in cluster.machines {
                machine.node?.recordExit(of: cluster.machines[leader].id)
            }
            #expect(try cluster.run(atMost: 400) { cluster.hasLeaders(among: others) } != nil)
        }
    }

    @Test("A scheduler that is blocked for 4 s does not cost its node support")
    func slowScheduler() throws {
        let cluster = try settled()
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let term = cluster.status(leader, PartitionID(1))?.term
        cluster.machines[leader].isBusy = true
        try cluster.run(milliseconds: 4_000)
        cluster.machines[leader].isBusy = false
        try cluster.run(milliseconds: 3_000)
        #expect(cluster.status(leader, PartitionID(1))?.term == term)
    }

    @Test("A leader whose disk hangs is replaced within 6 s, and its node exits after 20 s")
    func hungDisk() throws {
        let cluster = try settled()
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let others = [0, 1, 2].filter { $0 != leader }
        cluster.machines[leader].diskHangs = true
        let time = try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: others) }
        #expect(try #require(time) < 6_000)
        #expect(throws: DiskStalled.self) { try cluster.run(milliseconds: 20_000) }
    }

    @Test("A leader whose scheduler hangs is replaced within 12 s, and its node exits after 20 s")
    func hungScheduler() throws {
        let cluster = try settled()
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let others = [0, 1, 2].filter { $0 != leader }
        cluster.machines[leader].isBusy = true
        let time = try cluster.run(atMost: 15_000) { cluster.hasLeaders(among: others) }
        #expect(try #require(time) < 12_000)
        #expect(throws: SchedulerStalled.self) { try cluster.run(milliseconds: 20_000) }
    }

    @Test("A leader that can send but not receive is replaced")
    func unreachableLeader() throws {
        let cluster = try settled()
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let others = [0, 1, 2].filter { $0 != leader }
        cluster.cuts = Set(others.map { [$0, leader] })
        let time = try cluster.run(atMost: 15_000) { cluster.hasLeaders(among: others) }
        #expect(try #require(time) < 8_000)
    }

    @Test("A node with a skewed clock gives up its leaderships until the clock is corrected")
    func offTime() throws {
        let cluster = try settled()
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let others = [0, 1, 2].filter { $0 != leader }
        cluster.machines[leader].clock.setAhead(milliseconds: 3_600_000)
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: others) } != nil)
        let skew = cluster.machines[leader].node?.takeClockSkewReport()
        #expect(try #require(skew?.aheadMilliseconds) < -3_590_000)
        // The node's votes count again as soon as its clock is correct.
        cluster.machines[leader].clock.setAhead(milliseconds: 0)
        try cluster.run(milliseconds: 3_000)
        cluster.crash(others[0])
        let rest = [leader, others[1]]
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: rest) } != nil)
    }

    @Test("A node with a skewed clock keeps using the majority's time while another node is down")
    func offTimeWithoutWitness() throws {
        let cluster = try settled()
        cluster.machines[0].clock.setAhead(milliseconds: 3_600_000)
        try cluster.run(milliseconds: 3_000)
        func error() -> Int64 {
            let machine = cluster.machines[0]
            let agreed = machine.node?.agreedMilliseconds(at: machine.clock.wall) ?? .zero
            return Int64(agreed.milliseconds) - Int64(cluster.machines[1].clock.wall.milliseconds)
        }
        #expect(error().magnitude < 5_000)
        cluster.crash(2)
        try cluster.run(milliseconds: 15_000)
        #expect(error().magnitude < 5_000)
        cluster.machines[0].clock.setAhead(milliseconds: 0)
        try cluster.run(milliseconds: 3_000)
        #expect(error().magnitude < 5_000)
    }

    @Test(
        "A node with a skewed clock leads using the majority's time if only it has all entries",
        arguments: [3_600_000, -3_600_000] as [Int64]
    )
    func offTimeAndNeeded(ahead: Int64) throws {
        let cluster = try settled()
        let partition = PartitionID(1)
        // The leader's clock jumps, and the leader immediately appends an entry.
        let off = try #require(cluster.leader(of: partition))
        let right = [0, 1, 2].filter { $0 != off }
        cluster.machines[off].clock.setAhead(milliseconds: ahead)
        cluster.record(3, in: partition)
        try cluster.run(milliseconds: 3_000)
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: right) } != nil)
        let leader = try #require(cluster.leader(of: partition))
        let other = 3 - leader - off
        func isRecorded(_ number: UInt64, on nodeIndex: Int) throws -> Bool {
            let before = try #require(cluster.status(nodeIndex, partition)).applied
            cluster.record(number, in: partition)
            return try cluster.run(atMost: 1_000) {
                cluster.status(nodeIndex, partition)?.applied ?? before > before
            } != nil
        }
        // Of the followers, only the skewed node receives the next entry.
        cluster.cuts = [[leader, other]]
        #expect(try isRecorded(1, on: off))
        cluster.crash(leader)
        let time = try cluster.run(atMost: 15_000) { cluster.hasLeaders(among: [off, other]) }
        #expect(try #require(time) < 6_000)
        #expect(cluster.leader(of: partition) == off)
        try cluster.run(milliseconds: 15_000)
        #expect(try isRecorded(2, on: other))
        let log = cluster.machines[off].log
        let tail = try MessageLog.recover(partition, from: log, watermark: nil).log.tail.clock
        let now = cluster.machines[other].clock.wall.milliseconds
        for clock in [tail, try ClockFloor.stored(in: log)] {
            #expect((now - 2_000...now + 500).contains(clock.milliseconds))
        }
        // The skewed node gives up leadership as soon as the others have a quorum without it.
        cluster.cuts = []
        try cluster.start(leader)
        #expect(try cluster.run(atMost: 15_000) { cluster.hasLeaders(among: right) } != nil)
    }

    @Test("A node does not advance its time unless a majority agrees")
    func minorityAhead() throws {
        let cluster = try settled()
        cluster.machines[1].clock.setAhead(milliseconds: 3_600_000)
        cluster.machines[2].clock.setAhead(milliseconds: 7_200_000)
        try cluster.run(milliseconds: 5_000)
        let machine = cluster.machines[0]
        #expect(machine.node?.agreedMilliseconds(at: machine.clock.wall) == machine.clock.wall)
    }

    @Test("After a stall, a node with a skewed clock learns the time from its only remaining peer")
    func offTimeAndHeldUp() throws {
        let cluster = try settled()
        let machine = cluster.machines[0]
        machine.clock.setAhead(milliseconds: -3_600_000)
        try cluster.run(milliseconds: 3_000)
        cluster.crash(2)
        try cluster.run(milliseconds: 15_000)
        // The stall is longer than the limit up to which missed ticks are counted.
        machine.isBusy = true
        try cluster.run(milliseconds: 15_000)
        machine.isBusy = false
        #expect(try cluster.run(atMost: 15_000) { cluster.hasLeaders(among: [0, 1]) } != nil)
        try cluster.run(milliseconds: 3_000)
        let agreed = try #require(machine.node).agreedMilliseconds(at: machine.clock.wall)
        let reference = cluster.machines[1].clock.wall
        #expect((Int64(agreed.milliseconds) - Int64(reference.milliseconds)).magnitude < 500)
    }

    @Test("An idle partition's closed timestamp lags by less than a second on every node")
    func idleTimeCloses() throws {
        let cluster = try settled()
        for _ in 0..<50 {
            try cluster.run(milliseconds: 100)
            for machine in cluster.machines {
                for partition in cluster.partitions {
                    let closed = machine.node?.closedTimestamp(partition).milliseconds ?? 0
                    #expect(closed + 1_000 > machine.clock.wall.milliseconds)
                }
            }
        }
    }
}

/// Tests that closed timestamps advance and are never violated.
@Suite("Closed timestamps")
struct ClosedTimestampTests {
    @Test(
        "After all clocks are set back by hours, the closed timestamp promptly covers new entries"
    )
    func setBack() throws {
        let cluster = try WatchedCluster()
        for machine in cluster.machines { machine.clock.setAhead(milliseconds: 7_200_000) }
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: [0, 1, 2]) } != nil)
        cluster.record(1, in: PartitionID(1))
        try cluster.run(milliseconds: 3_000)
        for machine in cluster.machines { machine.clock.setAhead(milliseconds: 0) }
        try cluster.run(milliseconds: 3_000)
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: [0, 1, 2]) } != nil)
        for number in 2...9 as ClosedRange<UInt64> {
            cluster.record(number, in: PartitionID(number.isMultiple(of: 2) ? 1 : 2))
            try cluster.run(milliseconds: 300)
        }
        try cluster.run(milliseconds: 2_000)
        let last = try [PartitionID(1), PartitionID(2)].map { partition in
            try MessageLog.recover(partition, from: cluster.machines[0].log, watermark: nil)
                .log.tail.clock
        }
        let now = cluster.machines[0].clock.wall
        #expect(try #require(last.min()).wallTime > now.adding(milliseconds: 7_000_000))
        for machine in cluster.machines {
            for partition in cluster.partitions {
                #expect(
                    try #require(machine.node?.closedTimestamp(partition)) >= last.max() ?? .zero
                )
            }
        }
    }

    /// A timestamp that some node considered closed, with the highest index that any node had
    /// applied at that time.
    private struct Closing {
        var partition: PartitionID
        var clock: HybridTimestamp
        var applied: LogIndex
    }

    @Test(
        "No entry is ever committed at or below a closed timestamp",
        arguments: 1...12 as ClosedRange<UInt64>
    )
    func staysClosed(seed: UInt64) throws {
        let cluster = try WatchedCluster(seed: seed)
        var closings: [Closing] = []
        var latest: [PartitionID: HybridTimestamp] = [:]
        var number: UInt64 = 0
        func collectClosings() {
            for partition in cluster.partitions {
                let nodes = cluster.machines.compactMap(\.node)
                let clock = nodes.map { $0.closedTimestamp(partition) }.max() ?? .zero
                guard clock > latest[partition] ?? .zero else { continue }
                latest[partition] = clock
                let applied = nodes.map { $0.applied(partition) }.max() ?? .zero
                closings.append(Closing(partition: partition, clock: clock, applied: applied))
            }
        }
        func draw(_ count: UInt64) -> Int { Int(cluster.random.next() % count) }
        for _ in 0..<40 {
            let nodeIndex = draw(3)
            switch draw(8) {
            case 0 where cluster.machines.allSatisfy { $0.node != nil }: cluster.crash(nodeIndex)
            case 1: cluster.cuts.formSymmetricDifference([[nodeIndex, draw(3)]])
            case 2: cluster.machines[nodeIndex].isPaused.toggle()
            case 3:
                cluster.machines[nodeIndex].clock.setAhead(milliseconds: Int64(draw(2_000)) - 1_000)
            case 4: cluster.machines[nodeIndex].diskHangs.toggle()
            case 5: cluster.loss = UInt64(draw(20))
            default:
                cluster.cuts = []
                for (nodeIndex, machine) in cluster.machines.enumerated() {
                    machine.isPaused = false
                    machine.diskHangs = false
                    if machine.node == nil { try cluster.start(nodeIndex) }
                }
            }
            try cluster.run(milliseconds: UInt64(draw(2_000))) {
                if draw(10) == 0 {
                    number += 1
                    cluster.record(number, in: cluster.partitions[draw(4)])
                }
                collectClosings()
            }
        }
        #expect(closings.count > 50)
        for (partition, closings) in Dictionary(grouping: closings, by: \.partition) {
            try check(closings, of: partition, cluster)
        }
    }

    /// Checks on every node that committed entries that no node had applied at the closing have a
    /// later timestamp.
    private func check(
        _ closings: [Closing],
        of partition: PartitionID,
        _ cluster: WatchedCluster
    ) throws {
        for machine in cluster.machines {
            let log = try MessageLog.recover(partition, from: machine.log, watermark: nil).log
            for closing in closings {
                var index = closing.applied.next
                while index <= min(log.committed, log.lastIndex) {
                    let record = try log.record(at: index).entry
                    index = index.next
                    // An entry without facts has the timestamp of the preceding entry.
                    guard record.kind == .facts, !record.body.isEmpty else { continue }
                    #expect(record.clock > closing.clock, "\(closing.partition) at \(record.index)")
                    // Timestamps never decrease along a log, so checking the first entry is enough.
                    break
                }
            }
        }
    }
}
