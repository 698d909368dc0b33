import Homeserver
import Primitives
import Raft

/// The checks of where the voters and leaders are.
extension Simulation {
    /// The time without a move after which the voters and leaders count as settled. It exceeds the
    /// time for which the nodes wait before they move a leader again.
    private static var restingTime: UInt64 { Span.seconds(8) }

    /// Whether no leader and no voter has moved for `restingTime`.
    var isAtRest: Bool { now - lastMove >= Self.restingTime }

    /// The first difference between the current and the expected placement, or nil.
    var placementProblem: String? {
        guard options.recovery == nil else { return regionalVoterProblem }
        var groups: [PlacementChecker.Group] = []
        for history in histories {
            let members = history.members
            // A leader is observed through its messages, and a single node sends none.
            let known = members.voters.count == 1 ? members.voters.first : history.leader?.replica
            guard let leader = known, !members.isJoint else {
                return "\(history.partition) has no leader or is changing its voters"
            }
            groups.append(
                PlacementChecker.Group(
                    "\(history.partition)",
                    region: options.regions?.region(of: history.partition, in: map) ?? 0,
                    voters: members.voters.map(\.machine),
                    leader: leader.machine,
                    isConfined: options.regions?.isConfined(history.partition, in: map) == true
                )
            )
        }
        // Leaders are not balanced while a draining node has to keep its vote.
        let isDraining = groups[0].voters.contains { nodes[$0].state == .draining }
        return isDraining ? nil : placement.problem(with: groups)
    }

    /// Throws if the voters or leaders are misplaced or still moving after the deadline.
    func checkPlacementAtDeadline() throws(Violation) {
        let leaders = histories.map { "\($0.partition): \($0.leader?.replica ?? ReplicaID.none)" }
        let state = "leaders: \(leaders.joined(separator: ", ")); members: \(memberships)"
        if let problem = placementProblem {
            throw Violation(
                "voters and leaders match the policy after recovery",
                "after 120 s without a fault, \(problem); \(state)"
            )
        }
        guard !isAtRest else { return }
        throw Violation(
            "voters and leaders stop moving after recovery",
            "after 120 s without a fault, the last move was at \(Span.text(lastMove)); \(state)"
        )
    }

    /// Checks that the voters keep the `region` goal once they have met it, whichever nodes are
    /// down. Together with the check that a majority stores each committed entry, this shows that
    /// no entry depends on one region.
    func checkRegionGoal() throws(Violation) {
        guard let scenario = options.regions, scenario.layout.goal != .zone, options.recovery == nil
        else { return }
        let exposed = histories.first { history in
            guard !scenario.isConfined(history.partition, in: map) else { return false }
            return [history.members.voters, history.members.outgoingVoters].contains {
                !$0.isEmpty && !placement.survivesAnyRegion($0.map(\.machine))
            }
        }
        guard isRegionGoalMet else {
            isRegionGoalMet =
                exposed == nil && clusterOperator.requests.isEmpty && placementProblem == nil
            return
        }
        guard let exposed else { return }
        throw Violation(
            "the region goal survives the loss of any one region",
            "one region has a majority of \(exposed.partition): \(exposed.members)"
        )
    }

    /// Checks that a node acknowledged a write only if it could exchange messages with a majority
    /// of the voters, directly or through other nodes, at some time since the write began.
    func checkMajority(for operation: Client.ClientOperation, at number: Int) throws(Violation) {
        guard let side = network.side(of: number, since: operation.began) else { return }
        let history = histories[slots[operation.partition]]
        guard !history.couldCommit(among: { side.contains($0.machine) }) else { return }
        throw Violation(
            "a minority commits nothing",
            "the isolated nodes \(side.map { nodes[$0].id }) acknowledged \(operation.goal) of "
                + "\(operation.partition), whose members are \(history.members)"
        )
    }
}

extension ReplicaID {
    /// The index of the simulated machine that holds the replica.
    var machine: Int { Int(node.raw) - 1 }
}
