import ClusterReports
import Primitives
import Testing

@Suite("The comparison of the nodes' ability to serve")
struct ServingTableTests {
    /// The table of node 1 with a clock.
    private struct Observer {
        var table = ServingTable()
        var now = MonotonicTime.zero

        /// Runs checks of half a second each. The peers are nodes 2 and 3.
        mutating func run(
            _ count: Int = 1,
            own: ServingReport,
            peers: [ServingReport],
            observed: [NodeID: Degradation] = [:]
        ) {
            for _ in 0..<count {
                now = now.adding(milliseconds: 500)
                for (node, report) in zip([NodeID(2), NodeID(3)], peers) {
                    table.receive(report, from: node, now: now)
                }
                _ = table.update(own, of: NodeID(1), observed: observed, now: now)
            }
        }

        var causes: [Degradation?] {
            [NodeID(1), NodeID(2), NodeID(3)].map { table.degradation(of: $0, now: now) }
        }
    }

    private func report(_ problems: Degradation..., isCurrent: Bool = true) -> ServingReport {
        ServingReport(isAvailable: true, isCurrent: isCurrent, problems: problems)
    }

    @Test("No combination of problems degrades all nodes")
    func oneRemains() {
        for first in Degradation.allCases {
            for second in Degradation.allCases {
                for third in Degradation.allCases {
                    var node = Observer()
                    node.run(own: report(first), peers: [report(second), report(first, third)])
                    #expect(node.causes.contains(nil))
                }
            }
        }
    }

    @Test("A shared problem degrades no node and hides no milder problem")
    func sharedProblem() {
        var node = Observer()
        let faulty = report(.faultyReplica)
        node.run(own: report(.faultyReplica, .outOfSpace), peers: [faulty, faulty])
        #expect(node.causes == [.outOfSpace, nil, nil])
    }

    @Test("A node is not degraded once the only better peer is stopping, silent or excluded")
    func betterPeerLeaves() {
        var node = Observer()
        let faulty = report(.faultyReplica)
        let stopping = ServingReport(isAvailable: false, isCurrent: true, problems: [])
        node.run(own: faulty, peers: [faulty, stopping])
        #expect(node.causes[0] == nil)
        node.run(own: faulty, peers: [faulty, report()])
        let inRegion = node.table.degradation(of: NodeID(1), now: node.now) { $0 != NodeID(3) }
        #expect(node.causes[0] == .faultyReplica && inRegion == nil)
        node.run(4, own: faulty, peers: [faulty])
        #expect(node.causes[0] == nil)
    }

    @Test("A node with free space does not degrade a full majority")
    func fullMajority() {
        var node = Observer()
        node.run(own: report(.outOfSpace), peers: [report(.outOfSpace), report()])
        #expect(node.causes == [nil, nil, nil])
    }

    @Test("A node that receives no reports stays degraded for ten seconds")
    func isolation() {
        var node = Observer()
        node.run(own: report(.slowNetwork), peers: [report(), report()])
        node.run(19, own: report(.slowNetwork), peers: [])
        #expect(node.causes[0] == .slowNetwork)
        node.run(own: report(.slowNetwork), peers: [])
        #expect(node.causes[0] == nil)
    }

    @Test("Failed probes count only while a peer's probes succeed, and with hysteresis")
    func probes() {
        var node = Observer()
        let late = report(isCurrent: false)
        node.run(20, own: late, peers: [late, late])
        node.run(5, own: late, peers: [late, report()])
        #expect(node.causes[0] == nil)
        node.run(own: late, peers: [late, report()])
        node.run(5, own: report(), peers: [late, report()])
        #expect(node.causes[0] == .staleData)
        node.run(own: report(), peers: [late, report()])
        #expect(node.causes[0] == nil)
    }

    @Test("The probes of a peer with a faulty replica do not degrade an intact node")
    func faultyPeer() {
        var node = Observer()
        node.run(20, own: report(isCurrent: false), peers: [report(.faultyReplica)])
        #expect(node.causes == [nil, .faultyReplica, nil])
    }

    @Test("A slow peer is degraded even if it does not report")
    func observed() {
        var node = Observer()
        node.run(own: report(), peers: [report()], observed: [NodeID(3): .slowDisk])
        #expect(node.causes == [nil, nil, .slowDisk])
    }
}
