import Homeserver
import Partitions
import Primitives
import Projections
import Testing

/// Tests the leadership transfers for broken links, regions and balance.
@Suite("Leader planner")
struct LeaderPlannerTests {
    /// A cluster in which every node votes everywhere, and all nodes plan at the same moment.
    private struct Cluster {
        let map = PartitionMap(count: 16)
        var topology: Topology
        var leaders: [PartitionID: NodeID] = [:]
        var brokenLinks: [UInt32: Int] = [:]
        var unsteady: [UInt32] = []
        var isBalancing = true

        init(_ locations: [String], _ goal: SurvivalGoal?) {
            topology = Topology(locations, goal)
            for partition in map.groups { leaders[partition] = NodeID(1) }
        }

        /// Runs one plan on every node and returns the number of transfers.
        mutating func step() -> Int {
            let ids = topology.members.map(\.id)
            let nodes = ids.map {
                LeaderPlanner.Candidate(
                    $0,
                    brokenLinks: brokenLinks[$0.raw] ?? 0,
                    isSteady: !unsteady.contains($0.raw)
                )
            }
            let groups = leaders.sorted { $0.key < $1.key }.map { partition, leader in
                LeaderPlanner.Group(
                    partition,
                    leader: leader,
                    successors: ids.filter { $0 != leader }
                )
            }
            let transfers = nodes.flatMap { own in
                LeaderPlanner(
                    own: own,
                    candidates: nodes.filter { $0.id != own.id },
                    groups: groups,
                    topology: topology,
                    isBalancing: isBalancing
                )
                .transfers()
            }
            for transfer in transfers { leaders[transfer.partition] = transfer.to }
            return transfers.count
        }

        /// Returns whether the leaders come to rest.
        mutating func settle() -> Bool { (0..<30).contains { _ in step() == 0 } }

        /// Returns the number of these partitions that each node leads.
        func counts(_ partitions: [PartitionID]) -> [Int] {
            topology.members.map { member in partitions.count { leaders[$0] == member.id } }
        }
    }

    @Test("Without a policy, all leaders and the busy ones are spread evenly", arguments: [3, 5])
    func balance(nodes: Int) {
        var cluster = Cluster(Array(repeating: "", count: nodes), nil)
        let (first, isSettled) = (cluster.step(), cluster.settle())
        #expect(first == LeaderPlanner.optionalTransfersMax && isSettled)
        for counts in [cluster.counts(cluster.map.groups), cluster.counts(cluster.map.shared)] {
            #expect(counts.max()! - counts.min()! <= 1, "\(counts)")
        }
        #expect(cluster.leaders[.control] == NodeID(1))
    }

    @Test("Leaders move to their region once its node is steady, and are spread within it")
    func regions() {
        var cluster = Cluster(["eu", "eu", "us", "asia"], .region)
        cluster.unsteady = [3]
        _ = cluster.settle()
        #expect(cluster.counts([PartitionID(10)])[2] == 0)
        cluster.unsteady = []
        let isSettled = cluster.settle()
        #expect(isSettled && cluster.leaders[PartitionID(10)] == NodeID(3))
        #expect(cluster.counts(cluster.map.groups).sorted() == [1, 1, 8, 9])
    }

    @Test("A broken link moves all leaders at once, even while balancing is paused")
    func brokenLink() {
        var cluster = Cluster(["eu", "us", "asia"], .region)
        cluster.brokenLinks = [1: 1, 3: 1]
        cluster.isBalancing = false
        let first = cluster.step()
        #expect(first == cluster.map.groups.count)
        cluster.isBalancing = true
        let second = cluster.step()
        #expect(second == 0, "the link takes precedence over the region")
        cluster.brokenLinks = [:]
        let isSettled = cluster.settle()
        #expect(isSettled && cluster.counts(cluster.map.groups) == [17, 1, 1])
    }
}
