import Partitions
import Primitives
import Raft
import Testing

/// Tests of the choice of voters and of the membership changes that lead to it.
@Suite("Replica placement")
struct PlacementTests {
    /// A placement scenario. In `nodes`, a suffix gives each node's state: `d` draining, `?`
    /// missing, `-` down for a long time, `…` catching up, `'` on its second replica.
    struct Case: Sendable, CustomStringConvertible {
        var voters: [UInt64]
        var learners: [UInt64] = []
        var nodes: String
        var chosen: [UInt32]
        var step: Placement.Step?
        var description: String { "\(voters) \(learners) of \(nodes)" }

        var placement: Placement {
            var placed: [PlacedNode] = []
            var caughtUp: [ReplicaID] = []
            for word in nodes.split(separator: " ") {
                let number = UInt32(word.prefix { $0.isNumber })!
                let replica = ReplicaID(of: NodeID(number), generation: word.contains("'") ? 1 : 0)
                placed.append(
                    PlacedNode(
                        replica: replica,
                        isDraining: word.contains("d"),
                        presence: word.contains("?")
                            ? .missing : word.contains("-") ? .down : .present
                    )
                )
                let isMember = (voters + learners).contains(replica.raw)
                if isMember, !word.contains("…") { caughtUp.append(replica) }
            }
            return Placement(
                members: VoterConfiguration(
                    voters: voters.map { ReplicaID($0) },
                    learners: learners.map { ReplicaID($0) }
                ),
                leader: ReplicaID(voters[0]),
                nodes: placed,
                caughtUp: caughtUp
            )
        }
    }

    private static let second: UInt64 = 1 << 32

    private static func change(
        _ steps: (ConfigurationChange.Action, UInt64)...
    ) -> Placement.Step {
        let steps = steps.map { ConfigurationChange.Step($0.0, ReplicaID($0.1)) }
        let isLearner = steps.count == 1 && steps[0].action != .addVoter
        return .change(ConfigurationChange(steps, isSingleStep: isLearner))
    }

    static let cases: [Case] = [
        // A single node has nothing to do. Further nodes become learners, one at a time.
        Case(voters: [1], nodes: "1", chosen: [1]),
        Case(voters: [1], nodes: "1 2 3", chosen: [1], step: change((.addLearner, 2))),
        // The second and the fourth node remain learners.
        Case(voters: [1], learners: [2], nodes: "1 2", chosen: [1]),
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2 3 4", chosen: [1, 2, 3]),
        // Adding voters waits for both new nodes and promotes them together.
        Case(voters: [1], learners: [2, 3], nodes: "1 2 3…", chosen: [1]),
        Case(voters: [1], learners: [2, 3], nodes: "1 2 3?", chosen: [1]),
        Case(
            voters: [1],
            learners: [2, 3],
            nodes: "1 2 3",
            chosen: [1, 2, 3],
            step: change((.addVoter, 2), (.addVoter, 3))
        ),
        Case(
            voters: [1, 2, 3],
            learners: [4, 5, 6],
            nodes: "1 2 3 4 5 6",
            chosen: [1, 2, 3, 4, 5],
            step: change((.addVoter, 4), (.addVoter, 5))
        ),
        // A voter that is briefly missing keeps its vote. A learner replaces one that stays down.
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2? 3 4", chosen: [1, 2, 3]),
        Case(
            voters: [1, 2, 3],
            learners: [4],
            nodes: "1 2- 3 4",
            chosen: [1, 3, 4],
            step: change((.addVoter, 4), (.addLearner, 2))
        ),
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2- 3 4…", chosen: [1, 2, 3]),
        Case(voters: [1, 2, 3], nodes: "1 2- 3", chosen: [1, 2, 3]),
        Case(voters: [1, 2, 3], nodes: "1 2d 3", chosen: [1, 2, 3]),
        // No change is proposed without a quorum.
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2- 3? 4", chosen: [1, 3, 4]),
        // Three running voters are preferred to five of which two are down.
        Case(
            voters: [1, 2, 3, 4, 5],
            nodes: "1 2- 3 4- 5",
            chosen: [1, 3, 5],
            step: change((.addLearner, 2), (.addLearner, 4))
        ),
        // A draining node that must remain a voter gives up leadership.
        Case(
            voters: [1, 2, 3],
            nodes: "1d 2 3",
            chosen: [1, 2, 3],
            step: .transferLeadership(to: ReplicaID(2))
        ),
        // A draining leader transfers leadership first, unless it is the only voter.
        Case(
            voters: [1, 2, 3],
            learners: [4],
            nodes: "1d 2 3 4",
            chosen: [2, 3, 4],
            step: .transferLeadership(to: ReplicaID(2))
        ),
        Case(
            voters: [1],
            learners: [2],
            nodes: "1d 2",
            chosen: [2],
            step: change((.addVoter, 2), (.addLearner, 1))
        ),
        // A removed node leaves the group, with or without a replacement.
        Case(
            voters: [1, 2, 3],
            learners: [4],
            nodes: "1 2 4",
            chosen: [1, 2, 4],
            step: change((.addVoter, 4), (.remove, 3))
        ),
        Case(
            voters: [1, 2, 3],
            nodes: "1 2",
            chosen: [1, 2],
            step: .change(ConfigurationChange([.init(.remove, ReplicaID(3))]))
        ),
        Case(voters: [1], learners: [2], nodes: "1", chosen: [1], step: change((.remove, 2))),
        // The group waits for a replacement that is not ready, and does not shrink to one voter.
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2 4…", chosen: [1, 2, 4]),
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2 4?", chosen: [1, 2, 4]),
        Case(voters: [1, 2, 3], learners: [4], nodes: "1 2 4-", chosen: [1, 2, 4]),
        // Two voters stay, even if one is draining, until a third node is ready.
        Case(voters: [1, 2], nodes: "1 2d", chosen: [1, 2]),
        Case(voters: [1, 2], learners: [4], nodes: "1 2 4…", chosen: [1, 2]),
        Case(
            voters: [1, 2],
            learners: [4],
            nodes: "1 2d 4",
            chosen: [1, 2, 4],
            step: change((.addVoter, 4))
        ),
        // A draining learner votes again if there is no other third voter.
        Case(
            voters: [1, 2, 3],
            learners: [4],
            nodes: "1 2 4d",
            chosen: [1, 2, 4],
            step: change((.addVoter, 4), (.remove, 3))
        ),
        // A node that lost its disk returns as a new replica, which replaces the old one.
        Case(
            voters: [1, 2, 3],
            nodes: "1 2'… 3",
            chosen: [1, 2, 3],
            step: change((.addLearner, second + 2))
        ),
        Case(voters: [1, 2, 3], learners: [second + 2], nodes: "1 2'… 3", chosen: [1, 2, 3]),
        // The same applies to a learner, whose old replica is removed only after the new one is
        // added.
        Case(
            voters: [1],
            learners: [2],
            nodes: "1 2'…",
            chosen: [1],
            step: change((.addLearner, second + 2))
        ),
        Case(
            voters: [1],
            learners: [2, second + 2],
            nodes: "1 2'…",
            chosen: [1],
            step: change((.remove, 2))
        ),
        Case(
            voters: [1, 2, 3],
            learners: [second + 2],
            nodes: "1 2' 3",
            chosen: [1, 2, 3],
            step: change((.addVoter, second + 2), (.remove, 2))
        ),
    ]

    @Test("Placement chooses the expected voters and next step", arguments: cases)
    func step(_ one: Case) {
        let placement = one.placement
        let chosen = placement.chosenVoters()
        #expect(chosen == one.chosen.map { NodeID($0) })
        #expect(placement.next(towards: chosen) == one.step)
    }

    @Test("No change is proposed during joint consensus")
    func joint() {
        var placement = Case(voters: [1], learners: [2, 3], nodes: "1 2 3", chosen: []).placement
        placement.members.outgoingVoters = [ReplicaID(1)]
        #expect(placement.next(towards: placement.chosenVoters()) == nil)
    }

    @Test(
        "A removed node remains a learner of the control partition until it holds no other replica"
    )
    func departing() {
        var placement = Case(voters: [1, 2, 3], learners: [4], nodes: "1 2 4", chosen: []).placement
        placement.departing = [NodeID(3)]
        let chosen = placement.chosenVoters()
        #expect(placement.next(towards: chosen) == Self.change((.addVoter, 4), (.addLearner, 3)))
        placement = Case(voters: [1, 2, 4], learners: [3], nodes: "1 2 4", chosen: []).placement
        placement.departing = [NodeID(3)]
        #expect(placement.next(towards: chosen) == nil)
        placement.departing = []
        #expect(placement.next(towards: chosen) == Self.change((.remove, 3)))
    }

    @Test("A partition follows a choice of one voter only in a cluster of two nodes")
    func singleVoter() {
        let two = Case(voters: [1, 2], nodes: "1 2", chosen: []).placement
        let demotion = ConfigurationChange([.init(.addLearner, ReplicaID(2))])
        #expect(two.next(towards: [NodeID(1)]) == .change(demotion))
        let three = Case(voters: [1, 2, 3], nodes: "1 2 3", chosen: []).placement
        #expect(three.next(towards: [NodeID(1)]) == nil)
    }

    @Test("A caught-up replica replaces its predecessor while other learners are still catching up")
    func swaps() {
        let placement = Case(
            voters: [1, 2, 3],
            learners: [4, 5, Self.second + 2],
            nodes: "1 2' 3 4 5…",
            chosen: []
        ).placement
        let all = [1, 2, 3, 4, 5].map { NodeID($0) }
        #expect(
            placement.next(towards: all)
                == Self.change((.addVoter, Self.second + 2), (.remove, 2))
        )
    }

    @Test("Random histories never lose a quorum and end with the expected voters")
    func histories() throws {
        for seed in 1...60 as ClosedRange<UInt64> {
            var history = PlacementHistory(seed: seed)
            try history.run(events: 150)
            try history.settle()
        }
    }
}
