import MessageLog
import MultiRaft
import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of a two-node cluster with one voter. No other node can add replacement replicas for the
/// voter, so the voter must not wait for that.
@Suite("The only voter")
struct OnlyVoterTests {
    /// Returns a cluster in which node 1 votes and node 2 is a learner, with an earlier copy of
    /// node 1's disks.
    private func pair() throws -> (cluster: GrowingCluster, copy: GrowingCluster.DiskCopy) {
        let cluster = try GrowingCluster()
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        try cluster.run(for: 3)
        let copy = cluster.copyDisks(1)
        try cluster.write("#later:t.example")
        try cluster.run { try $0.holds("#later:t.example", at: 2) }
        try cluster.run(for: 3)
        return (cluster, copy)
    }

    private func expectRefusal(_ cluster: GrowingCluster) {
        for _ in 0..<2 {
            let error = #expect(throws: NodeError.self) { try cluster.start(1) }
            guard case .onlyVoterLost(_, copiesAt: NodeID(2))? = error else {
                Issue.record("it does not say who has copies: \(String(describing: error))")
                return
            }
        }
    }

    @Test("The only voter refuses to start with a truncated log and names the node that has copies")
    func lostEnd() throws {
        let (cluster, copy) = try pair()
        let machine = try #require(cluster.machines[NodeID(1)])
        cluster.stop(1)
        let watermark = machine.watermark
        cluster.putBack(copy, 1)
        machine.watermark = watermark
        expectRefusal(cluster)
    }

    @Test("The only voter on rolled-back disks exits before it changes the learner's log")
    func rolledBackDisks() throws {
        let (cluster, copy) = try pair()
        let copies = try #require(cluster.machines[NodeID(2)])
        func ends() throws -> [LogTail] {
            try cluster.all.map {
                try MessageLog.recover($0, from: copies.log, watermark: nil).log.tail
            }
        }
        let before = try ends()
        cluster.stop(1)
        cluster.putBack(copy, 1)
        try cluster.start(1)
        let rollback = #expect(throws: RolledBackDisks.self) { try cluster.run(for: 5) }
        #expect(try ends().map(\.chain) == before.map(\.chain))
        cluster.stop(1)
        cluster.machines[NodeID(1)]?.watermark?.invalidateReplicas(
            try #require(rollback),
            seconds: 1_800_000_000
        )
        expectRefusal(cluster)
    }

    @Test(
        "If the only voter loses its disks, it is up but cannot vote, and both nodes report no quorum"
    )
    func lostDisks() throws {
        let (cluster, _) = try pair()
        cluster.stop(1)
        cluster.loseDisks(1)
        try cluster.start(1)
        try cluster.run(for: 5)
        let other = try #require(cluster.machines[NodeID(2)]?.node?.clusterStatus())
        #expect(other.isUp(NodeID(1)) && other.awaited == 0)
        #expect(other.withoutQuorum.count == cluster.all.count)
        let own = try #require(cluster.machines[NodeID(1)]?.node?.clusterStatus())
        #expect(own.awaited == cluster.all.count)
    }
}
