import Homeserver
import Partitions
import Primitives
import Projections
import Raft
import Testing

extension Topology {
    /// Creates a topology with 16 partitions and the home region `eu`. The blocks of the regions
    /// are the partitions 9, 10 and so on.
    ///
    /// - Parameter locations: The `region` or `region/zone` of each node, starting with node 1.
    init(_ locations: [String], _ goal: SurvivalGoal?, draining: [UInt32] = []) {
        let members = locations.enumerated().map { position, location in
            let parts = location.split(separator: "/").map(String.init)
            let id = UInt32(position + 1)
            return Member(
                NodeID(id),
                region: parts.first ?? "",
                zone: parts.count > 1 ? parts[1] : "",
                isDraining: draining.contains(id)
            )
        }
        let policy = goal.map { PlacementPolicy(homeRegion: "eu", goal: $0) }
        self.init(PartitionMap(count: 16), members: members, policy: policy)
    }
}

/// Tests the choice of voters under a placement policy, and the report on the survival goal.
@Suite("Voters under a placement policy")
struct RegionalPlacementTests {
    private let twoRegions = ["eu", "eu", "eu", "us", "us", "us"]
    private let threeRegions = ["eu", "eu", "eu", "us", "us", "us", "asia"]
    /// The partition of the second region.
    private let american = PartitionID(10)

    /// Returns the planner of a partition whose first voter leads and whose nodes are caught up.
    private func placement(
        _ topology: Topology,
        voters: [UInt32],
        down: [UInt32] = [],
        of partition: PartitionID = .control
    ) -> Placement {
        let replicas = topology.members.map { ReplicaID(of: $0.id, generation: 0) }
        let voting = voters.map { ReplicaID(of: NodeID($0), generation: 0) }
        return Placement(
            members: VoterConfiguration(
                voters: voting.sorted(),
                learners: replicas.filter { !voting.contains($0) }
            ),
            leader: voting[0],
            nodes: zip(replicas, topology.members).map { replica, member in
                PlacedNode(
                    replica: replica,
                    isDraining: member.isDraining,
                    presence: down.contains(member.id.raw) ? .down : .present
                )
            },
            caughtUp: replicas,
            topology: topology,
            partition: partition
        )
    }

    private func chosen(
        _ topology: Topology,
        voters: [UInt32],
        down: [UInt32] = [],
        of partition: PartitionID = .control
    ) -> [UInt32] {
        placement(topology, voters: voters, down: down, of: partition).chosenVoters().map(\.raw)
    }

    @Test("Under the zone goal, the voters move into the partition's region")
    func zoneGoal() {
        let topology = Topology(twoRegions, .zone)
        #expect(chosen(topology, voters: [1, 2, 3, 4, 5]) == [1, 2, 3])
        #expect(chosen(topology, voters: [1, 2, 3], of: american) == [4, 5, 6])
    }

    @Test("Under the zone goal, no zone has a majority of the voters")
    func zones() {
        let uneven = Topology(["eu/a", "eu/a", "eu/a", "eu/b", "eu/c"], .zone)
        #expect(chosen(uneven, voters: [1, 2, 3, 4, 5]) == [1, 4, 5])
        #expect(chosen(uneven, voters: [1, 4, 5], down: [5]) == [1, 4, 5])
        let even = Topology(["eu/a", "eu/a", "eu/b", "eu/b", "eu/c"], .zone)
        #expect(chosen(even, voters: [1, 2, 3]) == [1, 2, 3, 4, 5])
    }

    @Test("Under the zone goal, an absent voter is replaced only from its own region")
    func absentVoter() {
        #expect(chosen(Topology(twoRegions, .zone), voters: [1, 2, 3], down: [3]) == [1, 2, 3])
        #expect(
            chosen(Topology(twoRegions, .zone, draining: [3]), voters: [1, 2, 3]) == [1, 2, 3]
        )
        let spare = Topology(twoRegions + ["eu"], .zone)
        #expect(chosen(spare, voters: [1, 2, 3], down: [3]) == [1, 2, 7])
    }

    @Test("A home region with only two nodes left borrows a third voter")
    func borrowedVoter() {
        let topology = Topology(twoRegions, .zone).without(NodeID(3))
        #expect(chosen(topology, voters: [1, 2, 3]) == [1, 2, 4])
    }

    @Test("Under the region goal, no region has a majority, even during a long outage")
    func regionGoal() {
        let topology = Topology(threeRegions, .region)
        #expect(chosen(topology, voters: [1, 2, 3, 4, 5]) == [1, 2, 4, 5, 7])
        #expect(chosen(topology, voters: [1, 2, 4, 5, 7], down: [7]) == [1, 2, 4, 5, 7])
        #expect(chosen(topology, voters: [1, 2, 4, 5, 7], down: [5]) == [1, 2, 4, 6, 7])
        let small = Topology(["eu", "eu", "eu", "us", "asia", ""], .region)
        #expect(chosen(small, voters: [1, 2, 3, 4, 6]) == [1, 4, 5])
    }

    @Test("Under the region goal, a partition keeps a voter in its own region")
    func ownRegion() {
        let topology = Topology(["eu", "us", "asia", "africa"], .region)
        #expect(chosen(topology, voters: [1, 3, 4], of: american) == [1, 2, 3])
        #expect(chosen(topology, voters: [1, 2, 3], down: [2], of: american) == [1, 2, 3])
    }

    @Test("A move to another region keeps the leader until a new voter can take over")
    func move() {
        let topology = Topology(twoRegions, .zone)
        let (leader, target) = (ReplicaID(1), [4, 5, 6].map { NodeID($0) })
        let first = ConfigurationChange([
            .init(.addVoter, ReplicaID(4)), .init(.addVoter, ReplicaID(5)),
            .init(.addLearner, ReplicaID(2)), .init(.addLearner, ReplicaID(3)),
        ])
        let before = placement(topology, voters: [1, 2, 3], of: american)
        #expect(before.leader == leader && before.next(towards: target) == .change(first))
        let between = placement(topology, voters: [1, 4, 5], of: american)
        #expect(between.next(towards: target) == .transferLeadership(to: ReplicaID(4)))
    }

    @Test("Under the mixed goal, a block votes in its region and the control partition in three")
    func mixedGoal() {
        let topology = Topology(threeRegions, .mixed)
        #expect(chosen(topology, voters: [1, 2, 3]) == [1, 2, 4, 5, 7])
        #expect(chosen(topology, voters: [1, 4, 7], of: PartitionID(9)) == [1, 2, 3])
        #expect(chosen(topology, voters: [1, 4, 7], of: american) == [4, 5, 6])
    }

    @Test("Repeated choices come to rest, whichever voter leads", arguments: SurvivalGoal.allCases)
    func convergence(goal: SurvivalGoal) {
        var generator = SeededGenerator(seed: 1)
        func below(_ limit: Int) -> Int { Int(generator.next() % UInt64(limit)) }
        for _ in 0..<500 {
            let ids = (1...3 + below(7)).map { UInt32($0) }
            let locations = ids.map { _ in ["eu", "eu", "us", "asia"][below(4)] + "/\(below(4))" }
            let topology = Topology(locations, goal, draining: ids.filter { _ in below(8) == 0 })
            let down = ids.dropFirst().filter { _ in below(6) == 0 }
            let partition = PartitionID(UInt16(8 + below(4)))
            var voters = Array(ids.prefix(ids.count >= 5 && below(2) == 0 ? 5 : 3))
            for _ in 0..<2 {
                voters = chosen(topology, voters: voters, down: down, of: partition)
            }
            for leader in voters where !down.contains(leader) {
                let order = [leader] + voters.filter { $0 != leader }
                let next = chosen(topology, voters: order, down: down, of: partition)
                #expect(next == voters, "\(locations), down: \(down)")
            }
        }
    }

    // MARK: Recovery of a region

    @Test("A recovery needs a silent region, a control quorum and all of at least three survivors")
    func recoveryObstacles() {
        func obstacle(
            _ locations: [String],
            _ region: String,
            voters: [UInt32] = [1, 2, 3],
            down: [UInt32]
        ) -> RegionRecoveryObstacle? {
            let topology = Topology(locations, .zone)
            return status(topology, voters: voters, down: down)
                .obstacle(toRecoveryOf: region, topology)
        }
        #expect(obstacle(twoRegions, "us", down: [4, 5, 6]) == nil)
        #expect(obstacle(twoRegions, "mars", down: []) == .unknownRegion)
        #expect(obstacle(twoRegions, "us", down: [4, 5]) == .running([NodeID(6)]))
        #expect(obstacle(twoRegions, "us", down: [3, 4, 5, 6]) == .absent([NodeID(3)]))
        #expect(obstacle(twoRegions, "us", voters: [4, 5, 6], down: [4, 5, 6]) == .noQuorum)
        #expect(obstacle(["eu", "asia", "us"], "us", down: [3]) == .tooFewSurvivors(2))
    }

    @Test("While a region is down, only a node that is down in another region can be removed")
    func removalDuringOutage() {
        let topology = Topology(threeRegions, .zone)
        var seen = status(topology, voters: [1, 2, 3], down: [4, 5, 6, 7])
        seen.groups.append(ClusterStatus.Group(american, voters: [4, 5, 6].map { NodeID($0) }))
        #expect(seen.preventingRemoval(of: NodeID(7), topology).isEmpty)
        #expect(seen.preventingRemoval(of: NodeID(4), topology) == [american])
        #expect(seen.preventingRemoval(of: NodeID(2), topology) == [american])
    }

    // MARK: Status

    private func status(
        _ topology: Topology,
        own: UInt32 = 1,
        voters: [UInt32],
        down: [UInt32] = []
    ) -> ClusterStatus {
        ClusterStatus(
            own: NodeID(own),
            nodes: topology.members.map {
                ClusterStatus.Node(id: $0.id, silentTicks: down.contains($0.id.raw) ? nil : 0)
            },
            groups: [ClusterStatus.Group(.control, voters: voters.map { NodeID($0) })]
        )
    }

    @Test("The goal is met only if the voters that are up survive the loss of a region")
    func problems() {
        let topology = Topology(threeRegions, .region)
        func problems(_ voters: [UInt32], down: [UInt32] = []) -> [String] {
            status(topology, voters: voters, down: down).placementProblems(topology)
        }
        #expect(problems([1, 2, 4, 5, 7], down: [3]).isEmpty)
        #expect(problems([1, 2, 3, 4, 7]).first?.hasPrefix("The voters of 1 of") == true)
        #expect(problems([1, 2, 4, 5, 7], down: [7]).first?.hasPrefix("Voters are down") == true)
    }

    @Test("Only a node that can take the vote of a retired voter waits for it")
    func awaitedVote() {
        let topology = Topology(twoRegions + ["eu"], .zone, draining: [3])
        func waits(_ own: UInt32, _ voters: [UInt32]) -> Bool {
            status(topology, own: own, voters: voters, down: [3]).isAwaitingVote(topology)
        }
        #expect(waits(7, [1, 2, 3]))
        #expect(!waits(4, [1, 2, 3]))
        #expect(!waits(7, [1, 2, 7]))
    }
}
