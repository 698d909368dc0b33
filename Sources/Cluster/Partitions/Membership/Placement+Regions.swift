import Homeserver
import Primitives
import Raft

/// Chooses voters under a placement policy.
///
/// A *failure domain* is a zone under the zone goal and a region under the region goal. The voters
/// survive the loss of a domain if no domain has a majority of them.
extension Placement {
    /// Returns the nodes that should vote under the policy, or `nil` if no policy applies or there
    /// are fewer than three candidates.
    ///
    /// A voter that is down or draining keeps its vote if every replacement would break the goal.
    ///
    /// - Parameter candidates: The current voters and the nodes that are ready to vote, best first.
    /// - Parameter expected: The nodes that can keep a vote or will be able to take one soon.
    func votersUnderPolicy(
        among candidates: [PlacedNode],
        expected: [PlacedNode]
    ) -> [PlacedNode]? {
        guard let goal = topology.goal(of: partition), candidates.count >= 3 else { return nil }
        guard let three = spread(3, over: candidates, goal) else {
            return bestEffortVoters(among: candidates, goal)
        }
        guard let five = spread(5, over: candidates, goal) else { return three }
        // Five voters must tolerate more further failures than three. If a node that is catching
        // up will fill the gap, there is no need to shrink and grow again.
        let gain = (five.count(where: \.isUsable) - 3) - (three.count(where: \.isUsable) - 2)
        let isHelpComing = members.voters.count >= 5 && spread(5, over: expected, goal) != nil
        return gain > 0 || (gain == 0 && isHelpComing) ? five : three
    }

    /// Returns whether `incoming` can take the vote of `outgoing` before other new voters are
    /// ready. Under the region goal, that must not give one region a majority.
    func canReplaceEarly(_ outgoing: NodeID, with incoming: NodeID) -> Bool {
        topology.goal(of: partition) != .region
            || topology.region(of: outgoing) == topology.region(of: incoming)
    }

    /// Returns `count` of the candidates such that no failure domain has a majority, or `nil` if
    /// that is impossible.
    private func spread(
        _ count: Int,
        over candidates: [PlacedNode],
        _ goal: PartitionGoal
    ) -> [PlacedNode]? {
        let eligible = candidates.filter { isEligible($0, goal) }
        // The partition's own region comes first, so that it can lead. It keeps one vote even
        // while it is down.
        let local = eligible.filter { isLocal($0) && !$0.isDraining }
        let preferred = Array(local.prefix(1)) + local.filter(\.isUsable)
        var voters: [PlacedNode] = []
        add(preferred + eligible, to: &voters, countMax: count, domainMax: count / 2, goal)
        return voters.count == count ? voters : nil
    }

    /// Returns three voters that are spread as far as possible when the goal cannot be met.
    ///
    /// Ineligible nodes fill the remaining places, because one voter would keep acknowledged writes
    /// on a single disk.
    private func bestEffortVoters(
        among candidates: [PlacedNode],
        _ goal: PartitionGoal
    ) -> [PlacedNode] {
        let eligible = candidates.filter { isEligible($0, goal) }
        var voters: [PlacedNode] = []
        for domainMax in 1...3 {
            add(eligible.filter(\.isUsable), to: &voters, countMax: 3, domainMax: domainMax, goal)
        }
        add(eligible + candidates, to: &voters, countMax: 3, domainMax: 3, goal)
        return voters
    }

    /// Adds candidates in order until there are `countMax` voters. It skips a candidate whose
    /// failure domain already has `domainMax` voters.
    private func add(
        _ candidates: [PlacedNode],
        to voters: inout [PlacedNode],
        countMax: Int,
        domainMax: Int,
        _ goal: PartitionGoal
    ) {
        func domain(_ node: PlacedNode) -> String? { topology.member(node.id)?.failureDomain(goal) }
        for node in candidates where voters.count < countMax && !voters.contains(node) {
            let neighbours = voters.count { domain($0) == domain(node) }
            if neighbours < domainMax { voters.append(node) }
        }
    }

    private func isEligible(_ node: PlacedNode, _ goal: PartitionGoal) -> Bool {
        goal == .zone ? isLocal(node) : topology.region(of: node.id) != nil
    }

    private func isLocal(_ node: PlacedNode) -> Bool {
        topology.region(of: node.id) == topology.region(of: partition)
    }
}
