package import AdminProtocol
import ClusterReports
import Homeserver
import MultiRaft
import Partitions
import Primitives

extension ClusterView {
    /// Returns the result of `cluster.can-stop`, or throws the reason not to stop the node.
    package func canStop(_ request: CanStopRequest) throws(AdminFailure) -> CanStopResponse {
        var clusterStatus = try clusterStatus()
        let node = try findOrOwn(request.name, clusterStatus)
        guard clusterStatus.awaited == 0 else {
            throw AdminFailure(
                .clusterQuorum,
                "This node is still receiving its replicas. Run the command on another node."
            )
        }
        let unavailable = clusterStatus.withoutQuorum
        // A node can restart during a network cut, because it has no vote on the other side.
        if self.node.lockQueue != nil {
            clusterStatus.groups.removeAll {
                unavailable.contains($0.partition) && !($0.voters + $0.outgoing).contains(node.id)
            }
        }
        let lost = clusterStatus.withoutQuorum
        guard lost.isEmpty else {
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: \(lost.count) of \(clusterStatus.groups.count) partitions already have no quorum."
            )
        }
        let members = try nodes(clusterStatus).filter { $0.row?.state.isRemoved != true }
        try checkStopLease(without: node.id, clusterStatus)
        let requiresHealth = request.requireHealthy == true
        if requiresHealth, let problem = problem(of: members, without: node.id, clusterStatus) {
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: \(problem)."
            )
        }
        let losing = clusterStatus.losingQuorum(without: node.id)
        // Fewer than three nodes tolerate no failure, so waiting cannot prevent the interruption.
        guard losing.isEmpty || (requiresHealth && members.count < 3) else {
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: \(losing.count) of \(clusterStatus.groups.count) partitions would lose "
                    + "their quorum."
            )
        }
        if losing.isEmpty {
            try checkDegraded(members, without: node.id, clusterStatus, allowsNone: requiresHealth)
        }
        // Files cannot be counted without the home region, but each quorum has its own uploads.
        if !unavailable.contains(.control),
            let files = try filesBehind(without: node.id, clusterStatus, isPermanent: false)
        {
            throw AdminFailure(
                .clusterMedia,
                "Do not stop the node: some media would become unavailable. \(files.text)"
            )
        }
        let warning =
            "Stopping this node interrupts the service, because the cluster has fewer than three "
            + "nodes."
        return CanStopResponse(canStop: true, warning: losing.isEmpty ? nil : warning)
    }

    /// Throws if a quorum would depend on a node that serves worse than the node that is to stop.
    /// Nodes with the same problem may stop one at a time, because the repair can need a restart.
    ///
    /// - Parameter allowsNone: Whether to throw even if no quorum needs such a node.
    private func checkDegraded(
        _ members: [KnownNode],
        without stopping: NodeID,
        _ status: ClusterStatus,
        allowsNone: Bool
    ) throws(AdminFailure) {
        let table = serving
        let remaining = status.markingDown {
            $0 == stopping || table.degradation(of: $0, comparedWith: stopping) != nil
        }
        guard status.isUp(stopping), allowsNone || remaining.failuresLeft < 0 else { return }
        for member in members {
            guard let problem = table.degradation(of: member.id, comparedWith: stopping) else {
                continue
            }
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: node \(member.name) is degraded, because \(problem.text)."
            )
        }
    }

    /// Returns why the cluster is not healthy apart from the node that is to stop, or nil.
    private func problem(
        of members: [KnownNode],
        without stopping: NodeID,
        _ status: ClusterStatus
    ) -> String? {
        if let fault = node.faults.first { return "partition \(fault.partition) is out of service" }
        for member in members where member.id != stopping {
            guard status.isUp(member.id) else { return "node \(member.name) is down" }
            if status.nodes.contains(where: { $0.id == member.id && $0.laggingReplicas > 0 }) {
                return "node \(member.name) has replicas that are behind or out of service"
            }
        }
        return nil
    }
}
