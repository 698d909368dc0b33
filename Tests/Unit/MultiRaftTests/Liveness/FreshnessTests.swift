import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import TestLiterals
import Testing

/// Tests of a node's estimate of how stale its replicas are.
@Suite("Replica staleness")
struct FreshnessTests {
    private func settled(_ nodes: Int = 3) throws -> WatchedCluster {
        let cluster = try WatchedCluster(nodes)
        let all = Array(0..<nodes)
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: all) } != nil)
        try cluster.run(milliseconds: 3_000)
        return cluster
    }

    private func lag(_ cluster: WatchedCluster, _ nodeIndex: Int) -> UInt64 {
        cluster.partitions.map { cluster.machines[nodeIndex].node!.lagMilliseconds($0) }.max()!
    }

    @Test("A connected node's lag is below one second without any extra Raft messages")
    func connected() throws {
        let cluster = try settled()
        let messages = cluster.raftMessages
        var furthest: UInt64 = 0
        try cluster.run(milliseconds: 10_000) {
            for nodeIndex in 0..<3 { furthest = max(furthest, lag(cluster, nodeIndex)) }
        }
        #expect(furthest < 1_000)
        #expect(cluster.raftMessages == messages)
    }

    @Test("An isolated node's lag grows from the time at which it was cut off")
    func cutOff() throws {
        let cluster = try settled()
        cluster.cuts = [[2, 0], [2, 1], [0, 2], [1, 2]]
        try cluster.run(milliseconds: 8_000)
        #expect((7_500...9_000).contains(lag(cluster, 2)))
        #expect(cluster.machines[2].node?.isBehind(PartitionID(1)) == false)
        #expect(lag(cluster, 0) < 1_000)
        #expect(lag(cluster, 1) < 1_000)
        cluster.cuts = []
        #expect(try cluster.run(atMost: 10_000) { lag(cluster, 2) < 1_000 } != nil)
    }

    @Test("A follower that receives heartbeats but no entries is behind until it has caught up")
    func behind() throws {
        let cluster = try settled()
        let partition = PartitionID(1)
        let leader = try #require(cluster.leader(of: partition))
        let follower = cluster.machines[(leader + 1) % 3]
        let node = try #require(follower.node)
        let replica = ReplicaID(of: follower.id)
        cluster.isLost = {
            if case .raft(partition, let message) = $0 { message.to == replica } else { false }
        }
        cluster.record(1, in: partition)
        try cluster.run(milliseconds: 1_000)
        #expect(cluster.partitions.filter { node.isBehind($0) } == [partition])
        cluster.isLost = { _ in false }
        #expect(try cluster.run(atMost: 10_000) { !node.isBehind(partition) } != nil)
    }

    @Test("A leader in a minority does not keep itself or its follower fresh")
    func minority() throws {
        let cluster = try settled(5)
        let leader = try #require(cluster.leader(of: PartitionID(1)))
        let follower = (leader + 1) % 5
        let others = (0..<5).filter { $0 != leader && $0 != follower }
        cluster.cuts = Set(
            others.flatMap { other in
                [leader, follower].flatMap { [[$0, other], [other, $0]] }
            }
        )
        try cluster.run(milliseconds: 3_000)
        for nodeIndex in [leader, follower] {
            let node = cluster.machines[nodeIndex].node!
            #expect(node.lagMilliseconds(PartitionID(1)) >= 2_500)
        }
    }

    @Test("A node that lost its replica forwards commands to the leader")
    func withoutReplica() throws {
        let cluster = try settled()
        let partition = PartitionID(1)
        let leader = try #require(cluster.leader(of: partition))
        let nodeIndex = (leader + 1) % 3
        let last = try #require(cluster.status(nodeIndex, partition)?.last)
        cluster.crash(nodeIndex)
        var batch = WriteBatch()
        var key = ByteWriter()
        key.u16(partition.raw)
        key.u64(last.raw)
        batch.delete(key.bytes, in: LogFamilies.records)
        try cluster.machines[nodeIndex].log.write(batch, sync: true)
        try cluster.start(nodeIndex)
        // Prevent the node from being given a new replica.
        cluster.isLost = { if case .addReplicas = $0 { true } else { false } }

        let alias = ReserveAlias(alias: "#a:t", roomID: "!r:t", creator: "@a:t", confirm: true)
        let command = Command(
            id: CommandID(high: 1, low: 1),
            resultLifetime: Command.generatedIDLifetime,
            action: .reserveAlias(alias)
        )
        let succeeded = Atomic(false)
        let time = try cluster.run(atMost: 5_000) {
            cluster.machines[nodeIndex].node?.submit(command, to: partition) { outcome in
                if case .completed = outcome { succeeded.store(true, ordering: .relaxed) }
            }
            return succeeded.load(ordering: .relaxed)
        }
        #expect(time != nil)
        #expect(cluster.status(nodeIndex, partition) == nil)
    }
}
