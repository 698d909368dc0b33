package import Homeserver
package import Primitives

/// Compares the actual voters and leaders with the placement policy.
extension ClusterStatus {
    /// Returns why the survival goal is not met now, as sentences for administrators. The result is
    /// empty if the goal is met or if there is no policy.
    package func placementProblems(_ topology: Topology) -> [String] {
        guard let policy = topology.policy else { return [] }
        if let problem = topology.problem(with: policy) { return [problem] }
        guard awaited == 0 else {
            return ["This node is still receiving partitions. Ask another node, or wait."]
        }
        return placementProblems(topology, .region) + placementProblems(topology, .zone)
    }

    /// Returns the problems of the partitions that have this goal.
    private func placementProblems(_ topology: Topology, _ goal: PartitionGoal) -> [String] {
        var problems: [String] = []
        let groups = self.groups.filter { topology.goal(of: $0.partition) == goal }
        let regions = Dictionary(grouping: groups) { topology.region(of: $0.partition) ?? "" }
        for (region, groups) in regions.sorted(by: { $0.key < $1.key }) {
            let zones = Set(topology.members(in: region).map { $0.failureDomain(.zone) }).count
            if goal == .zone, zones < Topology.failureDomainsMin {
                problems.append(
                    "The rooms of region \(region) would not survive the loss of a zone, because "
                        + "its nodes are in fewer than three zones. Add a node in another zone."
                )
                continue
            }
            let moving = groups.count { !$0.isPlaced(in: region, goal, topology) }
            let exposed = groups.count { !$0.survivesLoss(of: goal, topology, isUp) }
            let lost = groups.count { $0.failuresLeft(isUp) < 0 }
            if lost > 0 {
                problems.append(
                    "\(lost) of the \(groups.count) partitions of region \(region) have no quorum."
                )
            } else if moving > 0 {
                problems.append(
                    "The voters of \(moving) of the \(groups.count) partitions of region \(region) "
                        + "are not in place yet. They move when the nodes are up and caught up."
                )
            } else if exposed > 0 {
                problems.append(
                    "Voters are down, so \(exposed) of the \(groups.count) partitions of region "
                        + "\(region) would not survive the loss of a \(goal). Start or replace the "
                        + "nodes that are down."
                )
            }
        }
        return problems
    }

    /// Returns whether this node has yet to take over the vote of a predecessor, which is a voter
    /// that is draining and down, or whose replica is lost. A policy must apply.
    ///
    /// A node without a region may not have published its labels yet, so it waits for any vote.
    package func isAwaitingVote(_ topology: Topology) -> Bool {
        groups.contains { group in
            guard let region = topology.region(of: group.partition), !group.voters.contains(own),
                let goal = topology.goal(of: group.partition), group.failuresLeft(isUp) >= 0
            else { return false }
            return group.voters.enumerated().contains { position, voter in
                guard !isUp(voter), topology.member(voter)?.isDraining ?? true else { return false }
                var replaced = group
                replaced.voters[position] = own
                return topology.region(of: own) == nil
                    || replaced.isPlaced(in: region, goal, topology)
            }
        }
    }

    /// Returns the partitions that have no leader in their region. It is empty without a policy.
    package func misplacedLeaders(_ topology: Topology) -> [PartitionID] {
        groups.filter { group in
            guard let region = topology.region(of: group.partition) else { return false }
            return group.leader.flatMap { topology.region(of: $0) } != region
        }
        .map(\.partition)
    }
}

extension ClusterStatus.Group {
    /// Returns whether the voters are located as `goal` requires, whether or not they are up.
    fileprivate func isPlaced(
        in region: String,
        _ goal: PartitionGoal,
        _ topology: Topology
    ) -> Bool {
        let local = voters.count { topology.region(of: $0) == region }
        let isNear = goal == .zone ? local == voters.count : local > 0
        return outgoing.isEmpty && isNear
            && survivesLoss(of: goal, topology) { topology.region(of: $0) != nil }
    }

    /// Returns whether a quorum is up, and remains up if any one zone or region fails.
    fileprivate func survivesLoss(
        of goal: PartitionGoal,
        _ topology: Topology,
        _ isUp: (NodeID) -> Bool
    ) -> Bool {
        func domain(_ node: NodeID) -> String? { topology.member(node)?.failureDomain(goal) }
        return voters.allSatisfy { failed in
            failuresLeft { isUp($0) && domain($0) != domain(failed) } >= 0
        }
    }
}
