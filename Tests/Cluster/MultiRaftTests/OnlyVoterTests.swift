import MessageLog
import MultiRaft
import Partitions
import Primitives
import TestLiterals
import Testing

/// Of two nodes, one votes. Nobody else can take its replicas in, so it must not wait for that.
@Suite("The only node that votes")
struct OnlyVoterTests {
    /// The founder votes, and 2 learns. The copy is of the founder's disks, a while ago.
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

    @Test("Where the end of its log is lost, it does not start, and names who has copies")
    func lostEnd() throws {
        let (cluster, copy) = try pair()
        let machine = try #require(cluster.machines[NodeID(1)])
        cluster.stop(1)
        let mark = machine.mark
        cluster.putBack(copy, 1)
        machine.mark = mark
        expectRefusal(cluster)
    }

    @Test("On disks of the past it leads nothing, and ends before it changes what the other has")
    func pastDisks() throws {
        let (cluster, copy) = try pair()
        let copies = try #require(cluster.machines[NodeID(2)])
        func ends() throws -> [LogTail] {
            try cluster.all.map { try MessageLog.recover($0, from: copies.log, mark: nil).log.tail }
        }
        let before = try ends()
        cluster.stop(1)
        cluster.putBack(copy, 1)
        try cluster.start(1)
        let past = #expect(throws: RolledBackDisks.self) { try cluster.run(for: 5) }
        #expect(try ends().map(\.chain) == before.map(\.chain))
        cluster.stop(1)
        cluster.machines[NodeID(1)]?.mark?.disown(try #require(past), seconds: 1_800_000_000)
        expectRefusal(cluster)
    }

    @Test(
        "Without its disks it is up and cannot vote, and either node says that there is no quorum"
    )
    func lostDisks() throws {
        let (cluster, _) = try pair()
        cluster.stop(1)
        cluster.loseDisks(1)
        try cluster.start(1)
        try cluster.run(for: 5)
        let other = try #require(cluster.machines[NodeID(2)]?.node?.clusterPicture())
        #expect(other.isUp(NodeID(1)) && other.awaited == 0)
        #expect(other.withoutQuorum.count == cluster.all.count)
        let own = try #require(cluster.machines[NodeID(1)]?.node?.clusterPicture())
        #expect(own.awaited == cluster.all.count)
    }
}
