import Homeserver
import MultiRaft
import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of the leadership handover that precedes a graceful stop.
@Suite("Handover before a stop")
struct HandoverTests {
    private let cluster: GrowingCluster

    init() throws { cluster = try GrowingCluster() }

    /// Adds voters. Node 1 continues to lead every partition.
    private func grow(to count: UInt32) throws {
        for number in 2...count { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: Array(1...count)) }
        try cluster.run(for: 3)
        #expect(leads(1) == cluster.all.count)
    }

    private func node(_ number: UInt32) -> SteppedNode<GrowingCluster.Store> {
        cluster.machines[NodeID(number)]!.node!
    }

    private func leads(_ number: UInt32) -> Int {
        node(number).partitionStatuses().count(where: \.isLeader)
    }

    private func terms(_ number: UInt32) -> [Term] { node(number).partitionStatuses().map(\.term) }

    private func handOver(_ number: UInt32) throws {
        node(number).node.beginHandover()
        try cluster.run { _ in node(number).handoverProgress() == .complete }
    }

    @Test("A stopping node spreads its partitions over the voters, and its exit causes no election")
    func spreads() throws {
        try grow(to: 3)
        let expected = terms(1).map(\.next)
        try handOver(1)
        #expect(leads(1) == 0 && abs(leads(2) - leads(3)) <= 1)
        cluster.stop(1)
        try cluster.write("#a:t.example")
        try cluster.run(for: 10)
        #expect(terms(2) == expected && terms(3) == expected)
    }

    @Test("A stopping node declines a leadership transfer")
    func declines() throws {
        try grow(to: 3)
        try handOver(1)
        let before = terms(2)
        node(2).node.transferLeads(to: NodeID(1))
        try cluster.run(for: 5)
        #expect(leads(1) == 0 && terms(2) == before)
    }

    @Test("A node that is also stopping receives no partitions and does not count for the quorum")
    func choosesStayingNodes() throws {
        try grow(to: 5)
        node(2).node.beginHandover()
        try cluster.run(for: 1)
        node(1).node.beginHandover()
        // A transfer to node 2 would be abandoned only after an election timeout.
        for _ in 0..<15 { try cluster.step() }
        #expect(node(1).handoverProgress() == .complete && leads(2) == 0)
        cluster.stop(3)
        try cluster.run { _ in node(1).handoverProgress() == .impossible }
    }

    @Test("A transfer to a voter that has just failed is repeated with another voter")
    func retries() throws {
        try grow(to: 5)
        cluster.stop(2)
        try handOver(1)
        #expect(leads(3) + leads(4) + leads(5) == cluster.all.count)
    }

    @Test("A node keeps its partitions if the other nodes have no quorum without it")
    func impossible() throws {
        #expect(node(1).handoverProgress() == .impossible)
        try grow(to: 3)
        cluster.stop(3)
        try cluster.run { _ in node(1).handoverProgress() == .impossible }
        node(1).node.beginHandover()
        try cluster.write("#a:t.example")
        #expect(leads(1) == cluster.all.count)
    }

    @Test("A read barrier on a single node records that the node is up to date")
    func singleNodeBarrier() throws {
        try cluster.run { _ in node(1).node.isSingleNode }
        let arrival = node(1).node.time.monotonic()
        let isRead = GrowingCluster.Flag()
        node(1).node.readBarrier(cluster.all) { if $0 == nil { isRead.raise() } }
        try cluster.run { _ in isRead.isUp }
        let upToDateAt = node(1).node.upToDateAt
        #expect(cluster.all.allSatisfy { upToDateAt[$0].map { $0 >= arrival } == true })
    }

    @Test("A read whose request the old leader loses is repeated as soon as the leader changes")
    func repeatsReads() throws {
        try grow(to: 5)
        cluster.loses = { from, to in from == NodeID(5) && to == NodeID(1) }
        let isRead = GrowingCluster.Flag()
        node(5).node.readBarrier(cluster.all) { if $0 == nil { isRead.raise() } }
        node(1).node.beginHandover()
        // The periodic retry would begin only after 20 steps.
        for _ in 0..<20 { try cluster.step() }
        #expect(isRead.isUp)
    }
}
