import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Synchronization
import TestLiterals
import Testing

import MultiRaft

@Suite("How far nodes know that they are behind")
struct FreshnessTests {
    private func settled(_ nodes: Int = 3) throws -> WatchedCluster {
        let cluster = try WatchedCluster(nodes)
        let all = Array(0..<nodes)
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: all) } != nil)
        try cluster.run(milliseconds: 3_000)
        return cluster
    }

    private func lag(_ cluster: WatchedCluster, _ place: Int) -> UInt64 {
        cluster.partitions.map { cluster.machines[place].node!.lagMilliseconds($0) }.max()!
    }

    @Test("In touch, it is less than a second, and nobody is asked for that")
    func inTouch() throws {
        let cluster = try settled()
        let messages = cluster.raftMessages
        var furthest: UInt64 = 0
        try cluster.run(milliseconds: 10_000) {
            for place in 0..<3 { furthest = max(furthest, lag(cluster, place)) }
        }
        #expect(furthest < 1_000)
        #expect(cluster.raftMessages == messages)
    }

    @Test("A node that is cut off knows since when")
    func cutOff() throws {
        let cluster = try settled()
        cluster.cuts = [[2, 0], [2, 1], [0, 2], [1, 2]]
        try cluster.run(milliseconds: 8_000)
        #expect((7_500...9_000).contains(lag(cluster, 2)))
        #expect(lag(cluster, 0) < 1_000)
        #expect(lag(cluster, 1) < 1_000)
        cluster.cuts = []
        #expect(try cluster.run(atMost: 10_000) { lag(cluster, 2) < 1_000 } != nil)
    }

    @Test("A leader that was cut off with a node makes it no fresher: others may lead by then")
    func minority() throws {
        let cluster = try settled(5)
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let friend = (leader + 1) % 5
        let others = (0..<5).filter { $0 != leader && $0 != friend }
        cluster.cuts = Set(
            others.flatMap { other in
                [leader, friend].flatMap { [[$0, other], [other, $0]] }
            }
        )
        try cluster.run(milliseconds: 3_000)
        for place in [leader, friend] {
            let node = cluster.machines[place].node!
            #expect(node.lagMilliseconds(PartitionID(1)) >= 2_500)
        }
    }

    @Test("A node whose own replica is lost hands commands to the leader of the others")
    func withoutReplica() throws {
        let cluster = try settled()
        let partition = PartitionID(1)
        let leader = try #require(cluster.leader(of: partition))
        let place = (leader + 1) % 3
        let last = try #require(cluster.picture(place, partition)?.last)
        cluster.crash(place)
        var batch = WriteBatch()
        for family in [LogFamilies.records, LogFamilies.passing] {
            var key = ByteWriter()
            key.u16(partition.raw)
            key.u64(last.raw)
            batch.delete(key.bytes, in: family)
        }
        try cluster.machines[place].log.write(batch, sync: true)
        try cluster.start(place)
        // Nobody takes a new one in.
        cluster.isLost = { if case .newcomers = $0 { true } else { false } }

        let alias = ReserveAlias(alias: "#a:t", roomID: "!r:t", creator: "@a:t", confirm: true)
        let command = Command(
            id: CommandID(high: 1, low: 1),
            answerLifetime: Command.mintedLifetime,
            action: .reserveAlias(alias)
        )
        let answered = Atomic(false)
        let time = try cluster.run(atMost: 5_000) {
            cluster.machines[place].node?.submit(command, to: partition) { outcome in
                if case .answered = outcome { answered.store(true, ordering: .relaxed) }
            }
            return answered.load(ordering: .relaxed)
        }
        #expect(time != nil)
        #expect(cluster.picture(place, partition) == nil)
    }
}
