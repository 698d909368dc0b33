import AdminProtocol
import ClusterService
import Glibc
import Homeserver
import MultiRaft
import Partitions
import Platform
import Primitives

/// The command that removes a node.
extension AdminCommands {
    /// The maximum time that a removal waits for the voters to change.
    private static var voterChangeSeconds: UInt64 { 30 }

    func removeNode(_ request: NodeRemoveRequest) throws -> NodeChangeResponse {
        guard !request.compromised else { return try removeCompromisedNode(request) }
        let leaving = try view.find(request.name, try view.clusterStatus())
        return try holdingStopLease(for: leaving.id) {
            let found = try prepareRemoval(request)
            let warning = removalWarning(without: found.id)
            try submitRemoval(of: found)
            return NodeChangeResponse(
                name: found.name,
                removed: true,
                warning: warning,
                nextStep: "If the node is running, wait until it has destroyed its keys and exited."
            )
        }
    }

    /// Returns the member that `request` names, and throws if the cluster cannot do without it.
    /// With `--single-node`, it also moves that member's votes to this node.
    func prepareRemoval(_ request: NodeRemoveRequest) throws -> ClusterView.KnownNode {
        let found = try view.find(request.name, try view.clusterStatus())
        let (status, obstacle) = try awaitVoters(without: found.id)
        let needsSingleVoter = obstacle == .secondVoter && request.singleNode
        if let obstacle, !needsSingleVoter { throw refusal(obstacle, toRemove: found) }
        if !request.compromised { try checkGoal(without: found, status) }
        if !request.force,
            let files = try view.filesBehind(without: found.id, status, isPermanent: true)
        {
            throw AdminFailure(
                .clusterMedia,
                "Node \(found.name) may have the only copy of some media files. \(files.text) "
                    + "Wait until they are replicated, or pass --force to accept their loss."
            )
        }
        if needsSingleVoter { try takeAllVotes(from: found) }
        return found
    }

    /// Submits a removal, which the leader refuses if another change has come in between.
    func submitRemoval(of found: ClusterView.KnownNode) throws {
        do {
            _ = try submit(.changeNode(ChangeNode(found.id, .remove)), to: .control)
        } catch {
            let (_, obstacle) = try awaitVoters(without: found.id)
            throw obstacle.map { refusal($0, toRemove: found) } ?? error
        }
    }

    /// Returns how the removal of a node would weaken the cluster, or nil if only votes would move.
    func removalWarning(without leaving: NodeID) -> String? {
        let remaining = node.cluster()?.nodes.count { !$0.isRemoved && $0.id != leaving }
        let two = "Two nodes remain, and the server stops if either one fails. Add a third node."
        let warnings = [placementWarning(without: leaving), remaining == 2 ? two : nil]
            .compactMap { $0 }
        return warnings.isEmpty ? nil : warnings.joined(separator: " ")
    }

    /// Waits while voters are changing, and returns the last status and its obstacle.
    private func awaitVoters(
        without leaving: NodeID
    ) throws -> (ClusterStatus, RemovalObstacle?) {
        let end = MonotonicTime.now.adding(milliseconds: Self.voterChangeSeconds * 1_000)
        while true {
            let status = try view.clusterStatus()
            let obstacle = status.obstacle(toRemovalOf: leaving, node.topology)
            guard obstacle == .changeInProgress, MonotonicTime.now < end else {
                return (status, obstacle)
            }
            usleep(250_000)
        }
    }

    /// Makes this node the only voter. The other voter must agree, so this precedes its removal.
    private func takeAllVotes(from leaving: ClusterView.KnownNode) throws {
        let status = try view.clusterStatus()
        let own = try view.find("\(node.number)", status)
        guard status.nodes.count(where: { !$0.isRemoved }) == 2 else {
            throw AdminFailure.badArgument(
                "A third node has joined. Wait until it votes, or remove it first."
            )
        }
        guard own.id != leaving.id, own.row?.state != .draining else {
            throw AdminFailure.badArgument(
                "Run this command on the node that stays. That node must not be drained."
            )
        }
        let end = MonotonicTime.now.adding(milliseconds: Self.voterChangeSeconds * 1_000)
        while let obstacle = try view.clusterStatus()
            .obstacle(toRemovalOf: leaving.id, node.topology)
        {
            guard MonotonicTime.now < end else { throw refusal(obstacle, toRemove: leaving) }
            node.becomeOnlyVoter()
            usleep(250_000)
        }
    }

    private func refusal(
        _ obstacle: RemovalObstacle,
        toRemove found: ClusterView.KnownNode
    ) -> AdminFailure {
        let remedy =
            switch obstacle {
            case .noOtherNode: "To uninstall the server, run `warbler setup --uninstall`."
            case .changeInProgress:
                "Check in `warbler cluster status` that all new nodes are up, and try again."
            case .secondVoter:
                "Add a node first. To keep all data on one disk instead, add --single-node and "
                    + "run the command on the node that stays."
            case .noQuorum:
                "Start the nodes that are down, or add a node first."
                    + (node.topology.isMultiRegion
                        ? " If a region is lost, see "
                            + "`warbler guide Failures#recover-from-region-loss`." : "")
            }
        return AdminFailure(
            .clusterQuorum,
            "Cannot remove node \(found.name), because \(obstacle.reason). \(remedy)"
        )
    }
}
