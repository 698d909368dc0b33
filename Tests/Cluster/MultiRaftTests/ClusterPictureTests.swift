import MultiRaft
import Partitions
import Primitives
import Testing

@Suite("The cluster, as a node sees it")
struct ClusterPictureTests {
    private func picture(
        up: [UInt32],
        of count: UInt32,
        outgoing: [UInt32] = []
    ) -> ClusterPicture {
        let nodes = (1...count).map { id in
            ClusterPicture.Node(id: NodeID(id), silentTicks: up.contains(id) ? 1 : 31)
        }
        let group = ClusterPicture.Group(
            PartitionID(7),
            voters: nodes.map(\.id),
            outgoing: outgoing.map { NodeID($0) }
        )
        return ClusterPicture(own: NodeID(1), nodes: nodes, groups: [group])
    }

    @Test("It says how many more nodes may fail, and which of them may be stopped")
    func quorums() {
        #expect(picture(up: [1], of: 1).failuresLeft == 0)
        #expect(picture(up: [1, 2, 3], of: 3).failuresLeft == 1)
        let hurt = picture(up: [1, 2], of: 3)
        #expect(hurt.failuresLeft == 0)
        #expect(hurt.withoutQuorum == [])
        #expect(hurt.losingQuorum(without: NodeID(2)) == [PartitionID(7)])
        #expect(hurt.losingQuorum(without: NodeID(3)) == [], "it is down already")
        let lost = picture(up: [1], of: 3)
        #expect(lost.failuresLeft == -1)
        #expect(lost.withoutQuorum == [PartitionID(7)])
        #expect(lost.losingQuorum(without: NodeID(1)) == [], "there is nothing left to lose")
        // Until a change of members has ended, the old voters decide as well.
        #expect(picture(up: [1, 2, 3], of: 3, outgoing: [1]).failuresLeft == 0)
    }

    @Test("An election is no reason to send clients elsewhere, and a lost majority is")
    func lostLeaders() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        var lost = LostLeaders()
        func answers(in seconds: Int) throws -> [Bool] {
            try (0..<seconds).map { _ in
                try cluster.run(for: 1)
                return lost.look(try #require(cluster.machines[NodeID(2)]?.node?.pictures()))
            }
        }
        cluster.stop(1)
        #expect(try !answers(in: 8).contains(true))
        cluster.stop(3)
        #expect(try answers(in: 8).last == true)
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        #expect(try answers(in: 1) == [false])
    }

    @Test("A node that speaks and cannot be called is down, and another votes in its place")
    func deaf() throws {
        let cluster = try GrowingCluster()
        for node in 2...4 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3], learners: [4]) }
        cluster.loses = { $1 == NodeID(3) }
        try cluster.run(for: 5)
        let seen = try #require(cluster.machines[NodeID(1)]?.node?.clusterPicture())
        #expect(!seen.isUp(NodeID(3)))
        #expect(seen.failuresLeft == 0)
        #expect(seen.losingQuorum(without: NodeID(2)).count == cluster.all.count)
        try cluster.run { try $0.voters(.control, at: 1) == [1, 2, 4] }
    }

    @Test(
        "Who has just ended counts for nothing, and then for what it comes back with",
        arguments: [false, true]
    )
    func justEnded(losesDisks: Bool) throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        let first = try #require(cluster.machines[NodeID(1)]?.node)
        #expect(first.clusterPicture()?.failuresLeft == 1)
        cluster.stop(3)
        if losesDisks { cluster.loseDisks(3) }
        try cluster.step()
        first.node.noteEnd(of: NodeID(3))
        try cluster.step()
        #expect(first.clusterPicture()?.isUp(NodeID(3)) == false)
        try cluster.start(3)
        try cluster.run { _ in first.clusterPicture()?.isUp(NodeID(3)) == true }
        #expect(first.clusterPicture()?.failuresLeft == (losesDisks ? 0 : 1))
        try cluster.run { _ in first.clusterPicture()?.failuresLeft == 1 }
    }

    @Test("A node knows who is up and how far, and says so when nobody else is there")
    func growing() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        let whole = try #require(cluster.machines[NodeID(2)]?.node?.clusterPicture())
        #expect(whole.own == NodeID(2))
        #expect(whole.nodes.map(\.id) == [1, 2, 3].map { NodeID($0) })
        #expect(whole.nodes.allSatisfy { whole.isUp($0.id) && $0.votes == cluster.all.count })
        #expect(whole.nodes.reduce(0) { $0 + $1.leads } == cluster.all.count)
        #expect(whole.nodes.filter { $0.id != NodeID(2) }.allSatisfy { $0.behind == 0 })
        #expect(whole.failuresLeft == 1)
        // Its node is up again at once; its votes are back only when it has caught up.
        cluster.stop(3)
        cluster.loseDisks(3)
        try cluster.run(for: 3)
        try cluster.start(3)
        try cluster.run {
            let seen = $0.machines[NodeID(1)]?.node?.clusterPicture()
            return seen?.isUp(NodeID(3)) == true && seen?.failuresLeft == 0
        }
        try cluster.run { $0.machines[NodeID(1)]?.node?.clusterPicture()?.failuresLeft == 1 }

        cluster.stop(1)
        cluster.stop(3)
        try cluster.run(for: 5)
        let alone = try #require(cluster.machines[NodeID(2)]?.node?.clusterPicture())
        #expect(alone.nodes.filter { alone.isUp($0.id) }.map(\.id) == [NodeID(2)])
        #expect(alone.withoutQuorum.count == cluster.all.count)
    }
}
