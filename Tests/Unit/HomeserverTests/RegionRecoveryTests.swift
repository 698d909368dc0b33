import Homeserver
import Primitives
import Projections
import Testing

/// Tests the commands that recover a region, with the nodes 1 to 4 in `eu` and the node 5 in `asia`.
@Suite("Recovery of a region")
struct RegionRecoveryTests {
    private let partition = PartitionID(1)

    private func started() throws -> Leader {
        var leader = try Leader(seed: 1, of: .control)
        for node: UInt32 in 1...5 {
            let label = ChangeNode.Change.label(region: node < 5 ? "eu" : "asia", zone: "")
            _ = try leader.run(.changeNode(ChangeNode(NodeID(node), label)))
        }
        _ = try leader.run(.setPlacementPolicy(.init(.init(homeRegion: "eu", goal: .zone))))
        _ = try leader.run(.startRegionRecovery(.init(region: "asia")))
        return leader
    }

    @discardableResult
    private func report(
        _ progress: ReportRegionRecovery.Progress,
        by nodes: ClosedRange<UInt32>,
        number: UInt64 = 1,
        to leader: inout Leader
    ) throws -> RegionRecoveryRow {
        for node in nodes {
            _ = try leader.run(
                .reportRegionRecovery(.init(number: number, node: NodeID(node), progress))
            )
        }
        return try #require(try leader.reader.regionRecovery())
    }

    private func log(
        term: UInt64,
        index: UInt64,
        lacksQuorum: Bool = true
    ) -> ReportRegionRecovery.Progress {
        .fenced(
            [partition, .keys].map {
                SurvivingGroup(
                    $0,
                    term: Term(term),
                    index: LogIndex(index),
                    commits: [LogIndex(term)],
                    lacksQuorum: lacksQuorum
                )
            }
        )
    }

    @Test(
        "A repeated start, the home region and an unknown region change nothing",
        arguments: ["asia", "eu", "mars"]
    )
    func start(region: String) throws {
        var leader = try started()
        let outcome = try leader.run(.startRegionRecovery(.init(region: region)))
        #expect((outcome.facts != nil) == (region == "asia"))
        let row = try #require(try leader.reader.regionRecovery())
        #expect(row.number == 1 && row.fenced == [NodeID(5)])
        #expect(try leader.reader.node(NodeID(5))?.state == .removed)
        #expect(try leader.reader.topology(PartitionMap(count: 4)).isMultiRegion)
    }

    @Test(
        "The most advanced log decides whether a data partition restarts",
        arguments: [true, false]
    )
    func choice(lacksQuorum: Bool) throws {
        var leader = try started()
        var row = try report(
            log(term: 1, index: 9, lacksQuorum: !lacksQuorum),
            by: 1...3,
            to: &leader
        )
        #expect(row.phase == .fencing && row.awaited == [NodeID(4)])
        row = try report(log(term: 2, index: 7, lacksQuorum: lacksQuorum), by: 4...4, to: &leader)
        #expect(row.partitions == (lacksQuorum ? [partition] : []))
        #expect(row.group(partition)?.index == LogIndex(7))
        _ = try leader.run(.completeRegionRecovery(.init(number: 1)))
        #expect(try report(.restarted, by: 1...3, to: &leader).phase == .restarting)
        #expect(try report(.restarted, by: 4...4, to: &leader).phase == .reconciling)
    }

    @Test(
        "The loss of a survivor or of a replica starts the recovery over",
        arguments: [true, false]
    )
    func startOver(removesNode: Bool) throws {
        var leader = try started()
        try report(log(term: 1, index: 9), by: 1...4, to: &leader)
        if removesNode {
            _ = try leader.run(.changeNode(ChangeNode(NodeID(4), .remove)))
        } else {
            try report(.replicaLost, by: 4...4, to: &leader)
        }
        let later = log(term: 2, index: 11, lacksQuorum: false)
        var row = try report(later, by: 1...4, to: &leader)
        #expect(row.phase == .fencing, "reports with the old number do not count")
        #expect(row.rejected.contains(NodeID(4)) == removesNode && row.fenced == [NodeID(5)])
        row = try report(later, by: 1...(removesNode ? 3 : 4), number: 2, to: &leader)
        #expect(row.phase == .restarting && row.partitions == [partition])
        #expect(row.group(partition)?.commits == [LogIndex(1), LogIndex(2)])
    }
}
