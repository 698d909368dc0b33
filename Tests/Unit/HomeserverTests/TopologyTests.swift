import Homeserver
import Primitives
import Projections
import Testing

/// Tests node labels, the placement policy and the regions of partitions.
@Suite("Topology")
struct TopologyTests {
    /// Four shared partitions, and the blocks 5, 6, 7 and 8.
    private let map = PartitionMap(count: 8)

    /// Returns a topology with one node for each location, which is `region` or `region/zone`.
    private func topology(
        _ locations: [String],
        _ goal: SurvivalGoal?,
        draining: Set<UInt32> = []
    ) -> Topology {
        let members = locations.enumerated().map { position, location in
            let parts = location.split(separator: "/").map(String.init)
            let id = UInt32(position + 1)
            return Topology.Member(
                NodeID(id),
                region: parts[0],
                zone: parts.count > 1 ? parts[1] : "",
                isDraining: draining.contains(id)
            )
        }
        let policy = goal.map { PlacementPolicy(homeRegion: "eu", goal: $0) }
        return Topology(map, members: members, policy: policy)
    }

    @discardableResult
    private func change(
        _ leader: inout Leader,
        _ node: UInt32,
        _ change: ChangeNode.Change
    ) throws -> Bool {
        try leader.run(.changeNode(ChangeNode(NodeID(node), change))).facts != nil
    }

    @Test("Without a policy, no partition has a region and rooms go to the shared partitions")
    func noPolicy() {
        let topology = self.topology(["eu", "us", "asia"], nil)
        #expect(!topology.isMultiRegion)
        #expect(topology.region(of: PartitionID(6)) == nil)
        #expect(topology.roomPartitions(in: "us") == map.shared)
    }

    @Test("Under the mixed goal, only the blocks of regions with three nodes use the zone goal")
    func mixedGoal() {
        let topology = self.topology(["eu", "eu", "eu", "us", "us", "us", "asia"], .mixed)
        let partitions = [PartitionID.control] + [1, 5, 6, 7].map { PartitionID($0) }
        #expect(partitions.map(topology.goal) == [.region, .region, .zone, .zone, .region])
        #expect(partitions.map(topology.followsControl) == [true, true, false, false, true])
        #expect(topology.needsVote(of: NodeID(4)) && topology.needsVote(of: NodeID(7)))
        let policy = PlacementPolicy(homeRegion: "eu", goal: .mixed)
        #expect(topology.problem(with: policy) == nil)
        #expect(topology.without(NodeID(7)).problem(with: policy) != nil)
    }

    @Test("The largest surviving region replaces a lost home region")
    func homeAfterLoss() {
        let topology = self.topology(["eu", "eu", "eu", "asia", "us", "us", "af", "af"], .mixed)
        #expect(topology.homeRegion(afterLossOf: "eu") == "us")
        #expect(topology.homeRegion(afterLossOf: "us") == "eu")
    }

    @Test("Under the zone goal, a region needs three nodes for its own rooms")
    func zoneEligibility() {
        let full = topology(["eu", "eu", "eu", "us", "us", "us"], .zone, draining: [4])
        #expect(full.roomPartitions(in: "us") == [PartitionID(6)])
        #expect(full.region(of: PartitionID(6)) == "us")
        #expect(full.region(of: PartitionID.control) == "eu")
        #expect(full.needsVote(of: NodeID(4)))
        let smaller = full.without(NodeID(4))
        #expect(smaller.roomPartitions(in: "us") == map.shared)
        #expect(smaller.region(of: PartitionID(6)) == "eu")
        #expect(!smaller.needsVote(of: NodeID(5)))
    }

    @Test("A region whose nodes are all draining gives its partitions to the home region")
    func drainedRegion() {
        #expect(topology(["eu", "us", "asia"], .region).region(of: PartitionID(7)) == "asia")
        let drained = topology(["eu", "us", "asia"], .region, draining: [3])
        #expect(drained.region(of: PartitionID(7)) == "eu")
    }

    @Test("A policy does not apply while no node is in the home region")
    func lostHome() {
        let topology = self.topology(["us", "asia"], .zone)
        #expect(topology.policy != nil && topology.effectivePolicy == nil)
        #expect(!topology.isMultiRegion)
        #expect(topology.region(of: PartitionID.control) == nil)
    }

    @Test(
        "A goal needs three zones or three regions",
        arguments: [
            (["eu", "eu", "eu"], SurvivalGoal.zone, true),
            (["eu/a", "eu/b", "eu/c"], .zone, true),
            (["eu/a", "eu/a", "eu/b"], .zone, false),
            (["eu", "eu", "us", "us", "us"], .zone, false),
            (["eu", "us", "asia"], .region, true),
            (["eu", "eu", "us", "us"], .region, false),
            (["us", "asia", "africa"], .region, false),
        ]
    )
    func problems(locations: [String], goal: SurvivalGoal, isPossible: Bool) {
        let policy = PlacementPolicy(homeRegion: "eu", goal: goal)
        #expect((topology(locations, nil).problem(with: policy) == nil) == isPossible)
    }

    @Test("Labels survive an address change, and setting them keeps a drain")
    func labels() throws {
        var leader = try Leader(seed: 1, of: .control)
        try change(&leader, 2, .join(NodeDescription(name: "b", address: "h:1")))
        try change(&leader, 2, .drain)
        try change(&leader, 2, .label(region: "eu", zone: "a"))
        #expect(try leader.reader.node(NodeID(2))?.state == .draining)
        #expect(try leader.reader.node(NodeID(2))?.description.name == "b")
        try change(&leader, 2, .join(NodeDescription(name: "b", address: "h:2")))
        let expected = NodeDescription(name: "b", address: "h:2", region: "eu", zone: "a")
        #expect(try leader.reader.node(NodeID(2))?.description == expected)
        for invalid in ["EU", "e u", String(repeating: "a", count: 64)] {
            #expect(try !change(&leader, 2, .label(region: invalid, zone: "")))
            #expect(try !change(&leader, 2, .label(region: "eu", zone: invalid)))
        }
    }

    @Test("A region keeps its reserved partitions when an earlier region disappears")
    func stableBlocks() throws {
        var leader = try Leader(seed: 1, of: .control)
        let policy = PlacementPolicy(homeRegion: "eu", goal: .region)
        let set = Command.Action.setPlacementPolicy(SetPlacementPolicy(policy))
        try change(&leader, 1, .label(region: "asia", zone: ""))
        try change(&leader, 2, .label(region: "eu", zone: ""))
        #expect(try leader.run(set).facts == nil, "two regions cannot meet the goal")
        try change(&leader, 3, .label(region: "us", zone: ""))
        #expect(try leader.run(set).facts != nil)
        try change(&leader, 1, .remove)
        let stored = try leader.reader.topology(map)
        #expect(stored.policy == policy && stored.regions == ["asia", "eu", "us"])
        #expect(stored.roomPartitions(in: "us") == [PartitionID(7)])
        #expect(stored.region(of: PartitionID(5)) == "eu")
    }

    @Test("Setting the policy ends a pause of leader balancing")
    func pause() throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(.pauseLeaderBalancing(PauseLeaderBalancing()))
        #expect(try leader.reader.topology(map).balancingPausedUntil > WallTime.zero)
        _ = try leader.run(.setPlacementPolicy(SetPlacementPolicy(nil)))
        #expect(try leader.reader.topology(map).balancingPausedUntil == WallTime.zero)
    }
}
