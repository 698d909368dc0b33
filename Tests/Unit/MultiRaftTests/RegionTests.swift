import Homeserver
import MultiRaft
import Partitions
import Primitives
import Testing

/// Tests that the voters and leaders of running nodes follow the placement policy.
@Suite("Placement in regions")
struct RegionTests {
    /// The only reserved partition, which belongs to the region that is labelled first.
    private let regional = PartitionID(2)

    /// Returns a cluster with one node for each region in the list, and the home region `eu`.
    private func cluster(_ regions: [String], _ goal: SurvivalGoal?) throws -> GrowingCluster {
        let cluster = try GrowingCluster()
        for (position, region) in regions.enumerated() {
            let number = UInt32(position + 1)
            if number > 1 { try cluster.join(number) }
            let label = ChangeNode(NodeID(number), .label(region: region, zone: ""))
            try cluster.perform(.changeNode(label), in: .control)
        }
        try cluster.run { $0.machines.values.allSatisfy(\.serving.isUp) }
        let policy = goal.map { PlacementPolicy(homeRegion: "eu", goal: $0) }
        try cluster.perform(.setPlacementPolicy(SetPlacementPolicy(policy)), in: .control)
        return cluster
    }

    /// Returns the leader of each partition according to a node.
    private func leaders(_ cluster: GrowingCluster, at number: UInt32) -> [PartitionID: UInt32] {
        let groups = cluster.machines[NodeID(number)]?.node?.clusterStatus()?.groups ?? []
        return Dictionary(uniqueKeysWithValues: groups.map { ($0.partition, $0.leader?.raw ?? 0) })
    }

    private func isPlaced(_ cluster: GrowingCluster) -> Bool {
        guard let node = cluster.machines[NodeID(1)]?.node, let status = node.clusterStatus() else {
            return false
        }
        let topology = node.node.topology
        return status.placementProblems(topology).isEmpty
            && status.misplacedLeaders(topology).isEmpty
    }

    @Test("Under the zone goal, each region gets its partitions and gives them up when it shrinks")
    func zoneGoal() throws {
        let cluster = try self.cluster(["us", "us", "us", "eu", "eu", "eu"], .zone)
        try cluster.run(until: isPlaced)
        #expect(try cluster.voters(.control, at: 1) == [4, 5, 6])
        #expect(try cluster.voters(regional, at: 1) == [1, 2, 3])
        try cluster.perform(.changeNode(ChangeNode(NodeID(3), .remove)), in: .control)
        try cluster.run { try $0.voters(regional, at: 1) == [4, 5, 6] }
    }

    @Test("Under the region goal, leaders return after an outage and then stay")
    func regionGoal() throws {
        let cluster = try self.cluster(["us", "eu", "asia"], .region)
        try cluster.run(until: isPlaced)
        let placed = leaders(cluster, at: 1)
        #expect(placed[.control] == 2 && placed[regional] == 1)
        cluster.stop(2)
        try cluster.run { !leaders($0, at: 1).values.contains(2) }
        try cluster.start(2)
        try cluster.run { leaders($0, at: 1) == placed }
        for _ in 0..<40 {
            try cluster.run(for: 1)
            #expect(leaders(cluster, at: 1) == placed)
        }
    }

    @Test("Without a policy, leaders are spread after two quiet minutes, unless that is paused")
    func balance() throws {
        let cluster = try self.cluster(["", "", ""], nil)
        try cluster.run(for: 100)
        #expect(Set(leaders(cluster, at: 1).values) == [1])
        try cluster.perform(.pauseLeaderBalancing(PauseLeaderBalancing()), in: .control)
        try cluster.run(for: 40)
        #expect(Set(leaders(cluster, at: 1).values) == [1])
        try cluster.perform(.setPlacementPolicy(SetPlacementPolicy(nil)), in: .control)
        try cluster.run { Set(leaders($0, at: 1).values) == [1, 2, 3] }
    }
}
