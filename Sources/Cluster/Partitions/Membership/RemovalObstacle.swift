package import Homeserver
import MatrixModel
package import Primitives

/// A reason why a node must not be removed now. Its peers disconnect a node as soon as they apply
/// its removal, so the other nodes must be able to take over its votes without it.
package enum RemovalObstacle: Hashable, Sendable {
    case noOtherNode
    /// Voters are moving, so the answer is not known yet.
    case changeInProgress
    /// The node is one of only two voters.
    case secondVoter
    case noQuorum(partitions: Int)

    /// A clause that follows the word "because".
    package var reason: String {
        switch self {
        case .noOtherNode: "no other node is up"
        case .changeInProgress: "an earlier change of the voters is not complete"
        case .secondVoter: "it is one of only two voters"
        case .noQuorum(let count): "\(count) partitions would have no quorum"
        }
    }
}

extension ClusterStatus {
    /// Returns why a node must not be removed now, or nil if it may be.
    package func obstacle(toRemovalOf node: NodeID, _ topology: Topology) -> RemovalObstacle? {
        guard nodes.contains(where: { $0.id != node && isUp($0.id) }) else { return .noOtherNode }
        let losing = preventingRemoval(of: node, topology)
        let votes = nodes.first { $0.id == node }?.votes ?? 0
        // No partition moves to voters that depend on a node that is down.
        if isUp(node), withoutQuorum.isEmpty {
            if areVotersMoving(topology), votes > 0 { return .changeInProgress }
            if groups.contains(where: \.isChangePending) { return .changeInProgress }
            let isRemovalPending = nodes.contains { $0.isRemoved && $0.votes > 0 }
            if isRemovalPending, !losing.isEmpty { return .changeInProgress }
            if groups.contains(where: { $0.voters.count == 2 && $0.voters.contains(node) }) {
                return .secondVoter
            }
        }
        return losing.isEmpty ? nil : .noQuorum(partitions: losing.count)
    }

    /// Returns whether some partition may still change its voters to match the control partition.
    private func areVotersMoving(_ topology: Topology) -> Bool {
        let pattern = groups.first { $0.partition == .control }.map { Set($0.voters) }
        return awaited > 0
            || groups.contains { group in
                !group.outgoing.isEmpty
                    || topology.followsControl(group.partition) && Set(group.voters) != pattern
            }
    }
}

extension ReplicaScheduler {
    /// Returns why a command must not remove a node now, or nil for any other command.
    ///
    /// The leader of the control partition calls this when it decides the command. It orders all
    /// removals and chooses the voters, so no other change can come between the check and the entry.
    mutating func obstacle(to command: Command, in partition: PartitionID) -> RemovalObstacle? {
        guard partition == .control else { return nil }
        var action = command.action
        if case .audited(let audited) = action { action = audited.action }
        guard case .changeNode(let request) = action, request.change == .remove else { return nil }
        #if PLANTED_BUGS
        if PlantedBug.removalUnchecked.isActive { return nil }
        #endif
        guard let status = clusterStatus() else { return .changeInProgress }
        return status.obstacle(toRemovalOf: request.node, topology)
    }
}

extension RemovalObstacle {
    /// The response to the command. Its sender repeats the command if the outcome is `unavailable`.
    var outcome: CommandOutcome {
        self == .changeInProgress
            ? .unavailable(reason)
            : .rejected(.forbidden("Cannot remove the node, because \(reason)."))
    }
}

extension PartitionReplica {
    /// Whether this leader has proposed a change to a node that its rows do not show yet.
    var hasUnappliedNodeChange: Bool {
        id == .control
            && locallyProposed.values.contains { proposed in
                proposed.facts.contains { if case .nodeChanged = $0 { true } else { false } }
            }
    }
}
