package import Homeserver
package import Primitives
package import Raft

/// A cluster node, with the properties that affect replica placement.
package struct PlacedNode: Hashable, Sendable {
    /// The reachability of a node.
    package enum Presence: Hashable, Sendable {
        case present
        /// The node has been unreachable for a short time and keeps its vote.
        case missing
        /// The node has been unreachable for so long that another node takes its vote, if one is
        /// available.
        case down
    }

    package var id: NodeID
    /// The replica of the partition that the node should have. Any other replica of this node is
    /// permanently lost.
    package var replica: ReplicaID
    /// Whether the node should give up all its votes.
    package var isDraining: Bool
    package var presence: Presence

    package init(
        replica: ReplicaID,
        isDraining: Bool = false,
        presence: Presence = .present
    ) {
        id = replica.node
        self.replica = replica
        self.isDraining = isDraining
        self.presence = presence
    }

    /// Whether the node should keep or receive a vote.
    var isUsable: Bool { !isDraining && presence != .down }
}

/// The planner for a partition's membership. Every node has a replica, and one, three or five
/// replicas vote. A partition that loses one of three nodes keeps two voters. The plan is a pure
/// function of the fields and is recomputed after each step.
///
/// The leader of the control partition chooses the voters, and the leaders of the other partitions
/// follow that choice, so the voters need not be stored separately. A partition of a region other
/// than the home region chooses its own voters.
package struct Placement: Sendable {
    /// One step towards the intended membership.
    package enum Step: Hashable, Sendable {
        case change(ConfigurationChange)
        /// The leader is about to lose its vote. Transferring leadership first avoids waiting for
        /// an election.
        case transferLeadership(to: ReplicaID)
    }

    package var members: VoterConfiguration
    package var leader: ReplicaID
    /// All nodes of the cluster, in sorted order.
    package var nodes: [PlacedNode]
    /// The members that have all but the most recent entries.
    package var caughtUp: [ReplicaID]
    /// The removed nodes that still hold other partitions. They remain learners here, because
    /// otherwise one that leads another partition would never learn of its removal.
    package var departing: [NodeID]
    package var topology: Topology
    /// The partition whose membership is planned.
    package var partition: PartitionID

    package init(
        members: VoterConfiguration,
        leader: ReplicaID,
        nodes: [PlacedNode],
        caughtUp: [ReplicaID],
        departing: [NodeID] = [],
        topology: Topology = .none,
        partition: PartitionID = .control
    ) {
        self.members = members
        self.leader = leader
        self.nodes = nodes
        self.caughtUp = caughtUp
        self.departing = departing
        self.topology = topology
        self.partition = partition
    }

    // MARK: Choosing voters

    /// Returns the number of voters for a cluster of this size. An even number would tolerate no
    /// more failures than the odd number below it, and would be exposed to more.
    package static func voterCount(of nodes: Int) -> Int { nodes >= 5 ? 5 : nodes >= 3 ? 3 : 1 }

    /// Returns the nodes that should vote, in sorted order.
    ///
    /// A node that is draining or down loses its vote when another node can replace it, or when
    /// three other voters remain. Having fewer than three copies of acknowledged writes is worse
    /// than having an absent voter. For the same reason, a removed node keeps its place until its
    /// replacement is ready, unless no node is left to replace it.
    package func chosenVoters() -> [NodeID] {
        let holders = nodes.filter { node in members.voters.contains { $0.node == node.id } }
        let spares = nodes.filter { !holders.contains($0) && !$0.isDraining }
        let others = spares.filter { $0.presence == .present }
        let staying = holders.filter(\.isUsable)
        let leaving = holders.filter { !$0.isUsable }
        let ready = others.filter { isReady($0.replica) }
        var count = Self.voterCount(of: staying.count + ready.count)
        let present = Self.voterCount(of: min(members.voters.count, holders.count + spares.count))
        // A node that is still catching up will be able to vote, so there is no need to shrink and
        // grow again.
        let isHelpComing = staying.count + others.count >= present
        if count < present, isHelpComing || count < 3 { count = present }
        let candidates =
            staying.filter { $0.id == leader.node }
            + staying.filter { $0.id != leader.node && $0.presence == .present }
            + staying.filter { $0.id != leader.node && $0.presence != .present }
            + ready
            + leaving.filter { $0.presence != .down }
            + leaving.filter { $0.presence == .down }
        var lastResort: [PlacedNode] = []
        if keepsTwoCopies {
            // Even a draining learner is better than no third voter.
            if candidates.count < 3 {
                lastResort = nodes.filter { !candidates.contains($0) && isReady($0.replica) }
            }
            count = max(count, 2, min(candidates.count + lastResort.count, 3))
        }
        let voters = votersUnderPolicy(among: candidates, expected: staying + others)
        let awaited = spares.filter { !ready.contains($0) }
        return (voters ?? Array((candidates + lastResort + awaited).prefix(count))).map(\.id)
            .sorted()
    }

    /// Whether acknowledged writes are on two disks now, and must stay so.
    private var keepsTwoCopies: Bool {
        #if PLANTED_BUGS
        if PlantedBug.secondVoterDropped.isActive { return false }
        #endif
        return members.voters.count > 1
    }

    // MARK: Planning changes

    /// Returns the next step towards these voters, with all other nodes as learners, or `nil` if no
    /// step is possible now. It plans one change at a time, and none that the reachable voters
    /// could not commit.
    package func next(towards chosen: [NodeID]) -> Step? {
        guard !members.isJoint else { return nil }
        if let missing = nodes.first(where: { !members.contains($0.replica) }) {
            return .change(
                ConfigurationChange([.init(.addLearner, missing.replica)], isSingleStep: true)
            )
        }
        // Remove a learner only after adding its replacement, because the bootstrap node belongs to
        // the cluster only through its membership.
        if let gone = members.learners.first(where: { !stays($0) }) {
            return .change(ConfigurationChange([.init(.remove, gone)], isSingleStep: true))
        }
        guard let voters = nextVoters(chosen), hasMajority(of: voters) else { return drainTransfer }
        if !voters.contains(leader), let successor = voters.first(where: canTakeOver) {
            return .transferLeadership(to: successor)
        }
        let entering = voters.filter { !members.voters.contains($0) }
        let leaving = members.voters.filter { !voters.contains($0) }
        return .change(
            ConfigurationChange(
                entering.map { .init(.addVoter, $0) }
                    + leaving.map { .init(stays($0) ? .addLearner : .remove, $0) }
            )
        )
    }

    /// The leadership transfer for a draining leader that no node can replace yet. The node keeps
    /// its vote while another node leads.
    private var drainTransfer: Step? {
        guard nodes.contains(where: { $0.replica == leader && $0.isDraining }) else { return nil }
        let successor = nodes.first { !$0.isDraining && canTakeOver($0.replica) }
        return successor.map { .transferLeadership(to: $0.replica) }
    }

    /// Returns the voters after the next change, or `nil` if the current voters stay.
    ///
    /// All new voters are added in one change, so that losing one of them never costs the majority.
    /// While some are not ready, the ready ones only replace outgoing voters.
    private func nextVoters(_ chosen: [NodeID]) -> [ReplicaID]? {
        let target = chosen.compactMap { id in nodes.first { $0.id == id }?.replica }
        // A chosen node has since been removed, so a newer list will follow.
        guard !target.isEmpty, target.count == chosen.count else { return nil }
        // A single voter can be requested only in a cluster of two nodes. In a larger cluster, the
        // list is from a control partition that has not applied the cluster's growth yet.
        let isLarger = Set(members.members.map(\.node)).count > 2
        guard target.count > 1 || !keepsTwoCopies || !isLarger else { return nil }
        let entering = target.filter { !members.voters.contains($0) }
        let leaving = members.voters.filter { !target.contains($0) }
        guard !entering.isEmpty || !leaving.isEmpty else { return nil }
        let ready = entering.filter(isReady)
        if ready.count == entering.count {
            // When all voters change, as in a move to another region, the leader stays for one more
            // step. It can then transfer its leadership, which avoids an election.
            let keepsLeader =
                topology.policy != nil && target.count >= 3 && entering.count == target.count
            return (keepsLeader ? Array(target.dropLast()) + [leader] : target).sorted()
        }
        let replaced =
            leaving.filter { !isPresent($0) } + leaving.filter { isPresent($0) && $0 != leader }
            + leaving.filter { isPresent($0) && $0 == leader }
        var left = replaced
        var voters = members.voters
        for incoming in ready {
            // A node has one vote, so the replica replaces its own predecessor, or else a voter
            // that has no successor on its node.
            let position =
                left.firstIndex { $0.node == incoming.node }
                ?? left.firstIndex { gone in
                    !entering.contains { $0.node == gone.node }
                        && canReplaceEarly(gone.node, with: incoming.node)
                }
            guard let position else { continue }
            let gone = left.remove(at: position)
            voters.removeAll { $0 == gone }
            voters.append(incoming)
        }
        return left.count < replaced.count ? voters.sorted() : nil
    }

    /// Returns whether the current voters can commit a change to `voters`, and `voters` can then
    /// make progress immediately.
    private func hasMajority(of voters: [ReplicaID]) -> Bool {
        members.voters.count(where: isPresent) > members.voters.count / 2
            && voters.count(where: isReady) > voters.count / 2
    }

    private func canTakeOver(_ replica: ReplicaID) -> Bool {
        members.voters.contains(replica) && isReady(replica)
    }

    /// Returns whether the replica remains a member, at least as a learner.
    private func stays(_ replica: ReplicaID) -> Bool {
        nodes.contains { $0.replica == replica } || departing.contains(replica.node)
    }

    private func isPresent(_ replica: ReplicaID) -> Bool {
        replica == leader
            || nodes.contains { $0.replica == replica && $0.presence == .present }
    }

    private func isReady(_ replica: ReplicaID) -> Bool {
        replica == leader || (isPresent(replica) && caughtUp.contains(replica))
    }
}
