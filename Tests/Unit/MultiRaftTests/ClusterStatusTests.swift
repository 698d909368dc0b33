import Homeserver
import MultiRaft
import Partitions
import Primitives
import Projections
import Testing

/// Tests of the cluster status that a node reports: which nodes are up and how many more may fail.
@Suite("Cluster status")
struct ClusterStatusTests {
    private func status(
        up: [UInt32],
        of count: UInt32,
        outgoing: [UInt32] = []
    ) -> ClusterStatus {
        let nodes = (1...count).map { id in
            ClusterStatus.Node(id: NodeID(id), silentTicks: up.contains(id) ? 1 : 31)
        }
        let group = ClusterStatus.Group(
            PartitionID(7),
            voters: nodes.map(\.id),
            outgoing: outgoing.map { NodeID($0) }
        )
        return ClusterStatus(own: NodeID(1), nodes: nodes, groups: [group])
    }

    @Test("The status reports how many more nodes may fail and which nodes can be stopped safely")
    func quorums() {
        #expect(status(up: [1], of: 1).failuresLeft == 0)
        #expect(status(up: [1, 2, 3], of: 3).failuresLeft == 1)
        let degraded = status(up: [1, 2], of: 3)
        #expect(degraded.failuresLeft == 0)
        #expect(degraded.withoutQuorum == [])
        #expect(degraded.losingQuorum(without: NodeID(2)) == [PartitionID(7)])
        #expect(degraded.losingQuorum(without: NodeID(3)) == [], "it is down already")
        let lost = status(up: [1], of: 3)
        #expect(lost.failuresLeft == -1)
        #expect(lost.withoutQuorum == [PartitionID(7)])
        #expect(lost.losingQuorum(without: NodeID(1)) == [], "there is nothing left to lose")
        // During joint consensus, the outgoing voters also need a quorum.
        #expect(status(up: [1, 2, 3], of: 3, outgoing: [1]).failuresLeft == 0)
    }

    @Test("Only a voter that leader balancing can choose is expected to lead a partition")
    func leadershipExemption() {
        func isExempt(
            up: [UInt32] = [1, 2, 3],
            voters: [UInt32] = [1, 2, 3],
            drained: UInt32 = 0,
            home: String? = nil,
            regions: [String] = ["r1", "r2", "r3"],
            pausedUntil: WallTime = .zero
        ) -> Bool {
            var cluster = status(up: up, of: 3)
            cluster.groups[0].voters = voters.map { NodeID($0) }
            for voter in voters { cluster.nodes[Int(voter) - 1].votes = 1 }
            let topology = Topology(
                PartitionMap(count: 16),
                members: (1...3).map {
                    .init(NodeID($0), region: regions[Int($0) - 1], isDraining: $0 == drained)
                },
                policy: home.map { PlacementPolicy(homeRegion: $0, goal: .region) },
                balancingPausedUntil: pausedUntil
            )
            return cluster.leadershipExemption(topology, at: WallTime(milliseconds: 5)) != nil
        }
        #expect(!isExempt())
        #expect(!isExempt(up: [1, 2], voters: [1]), "a learner that is down has no effect")
        #expect(!isExempt(up: [1, 2], home: "r1"))
        #expect(isExempt(voters: [2]))
        #expect(isExempt(drained: 1))
        #expect(isExempt(drained: 2))
        #expect(isExempt(up: [1, 2]))
        #expect(isExempt(home: "r2"))
        #expect(
            isExempt(home: "r1", regions: ["r1", "r1", "r3"]),
            "two voters share one partition"
        )
        #expect(isExempt(pausedUntil: WallTime(milliseconds: 6)))
    }

    @Test("A new node has lagging replicas until it has received all partitions")
    func laggingReplicas() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        let first = try #require(cluster.machines[NodeID(1)]?.node)
        func lagging() -> [Bool] {
            first.clusterStatus()?.nodes.map { $0.laggingReplicas > 0 } ?? []
        }
        #expect(lagging() == [false, false, false])
        try cluster.join(4)
        try cluster.run { _ in lagging() == [false, false, false, true] }
        try cluster.run { _ in lagging() == [false, false, false, false] }
    }

    @Test("Leader loss is reported after quorum loss but not during an election")
    func lostLeaders() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        var lost = LeaderLossDetector()
        func results(in seconds: Int) throws -> [Bool] {
            try (0..<seconds).map { _ in
                try cluster.run(for: 1)
                return lost.check(
                    try #require(cluster.machines[NodeID(2)]?.node?.partitionStatuses())
                )
            }
        }
        cluster.stop(1)
        #expect(try !results(in: 8).contains(true))
        cluster.stop(3)
        #expect(try results(in: 8).last == true)
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        #expect(try results(in: 1) == [false])
    }

    @Test("A node that can send but not receive is reported down and replaced as a voter")
    func unreachableNode() throws {
        let cluster = try GrowingCluster()
        for node in 2...4 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3], learners: [4]) }
        cluster.loses = { $1 == NodeID(3) }
        try cluster.run(for: 5)
        let seen = try #require(cluster.machines[NodeID(1)]?.node?.clusterStatus())
        #expect(!seen.isUp(NodeID(3)))
        #expect(seen.failuresLeft == 0)
        #expect(seen.losingQuorum(without: NodeID(2)).count == cluster.all.count)
        try cluster.run { try $0.voters(.control, at: 1) == [1, 2, 4] }
    }

    @Test(
        "A stopped node is reported down at once, and after a restart counts only if it has its data",
        arguments: [false, true]
    )
    func justStopped(losesDisks: Bool) throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        let first = try #require(cluster.machines[NodeID(1)]?.node)
        #expect(first.clusterStatus()?.failuresLeft == 1)
        cluster.stop(3)
        if losesDisks { cluster.loseDisks(3) }
        try cluster.step()
        first.node.recordExit(of: NodeID(3))
        try cluster.step()
        #expect(first.clusterStatus()?.isUp(NodeID(3)) == false)
        try cluster.start(3)
        try cluster.run { _ in first.clusterStatus()?.isUp(NodeID(3)) == true }
        #expect(first.clusterStatus()?.failuresLeft == (losesDisks ? 0 : 1))
        try cluster.run { _ in first.clusterStatus()?.failuresLeft == 1 }
    }

    @Test("A node reports which peers are up, their lag, and quorum loss when it is alone")
    func growing() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        let whole = try #require(cluster.machines[NodeID(2)]?.node?.clusterStatus())
        #expect(whole.own == NodeID(2))
        #expect(whole.nodes.map(\.id) == [1, 2, 3].map { NodeID($0) })
        #expect(whole.nodes.allSatisfy { whole.isUp($0.id) && $0.votes == cluster.all.count })
        #expect(whole.nodes.reduce(0) { $0 + $1.leads } == cluster.all.count)
        #expect(whole.nodes.filter { $0.id != NodeID(2) }.allSatisfy { $0.behind == 0 })
        #expect(whole.failuresLeft == 1)
        // The node is up again immediately, but its votes count only after it has caught up.
        cluster.stop(3)
        cluster.loseDisks(3)
        try cluster.run(for: 3)
        try cluster.start(3)
        try cluster.run {
            let seen = $0.machines[NodeID(1)]?.node?.clusterStatus()
            return seen?.isUp(NodeID(3)) == true && seen?.failuresLeft == 0
        }
        try cluster.run { $0.machines[NodeID(1)]?.node?.clusterStatus()?.failuresLeft == 1 }

        cluster.stop(1)
        cluster.stop(3)
        try cluster.run(for: 5)
        let alone = try #require(cluster.machines[NodeID(2)]?.node?.clusterStatus())
        #expect(alone.nodes.filter { alone.isUp($0.id) }.map(\.id) == [NodeID(2)])
        #expect(alone.withoutQuorum.count == cluster.all.count)
    }
}
