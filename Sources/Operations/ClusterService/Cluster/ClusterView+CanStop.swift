package import AdminProtocol
import Homeserver
import MultiRaft
import Partitions
import Primitives

extension ClusterView {
    /// Returns the result of `cluster.can-stop`, or throws the reason not to stop the node.
    package func canStop(_ request: CanStopRequest) throws(AdminFailure) -> CanStopResponse {
        let clusterStatus = try clusterStatus()
        let node = try findOrOwn(request.name, clusterStatus)
        guard clusterStatus.awaited == 0 else {
            throw AdminFailure(
                .clusterQuorum,
                "This node is still receiving its replicas. Run the command on another node."
            )
        }
        let lost = clusterStatus.withoutQuorum
        guard lost.isEmpty else {
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: \(lost.count) of \(clusterStatus.groups.count) partitions already have no quorum."
            )
        }
        let members = try nodes(clusterStatus).filter { $0.row?.state.isRemoved != true }
        try checkStopLease(of: members.filter { $0.id != node.id })
        let requiresHealth = request.requireHealthy == true
        if requiresHealth, let problem = problem(of: members, without: node.id, clusterStatus) {
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: \(problem)."
            )
        }
        let losing = clusterStatus.losingQuorum(without: node.id)
        // Fewer than three nodes have only one voter, so waiting cannot prevent the interruption.
        guard losing.isEmpty || (requiresHealth && members.count < 3) else {
            throw AdminFailure(
                .clusterQuorum,
                "Do not stop the node: \(losing.count) of \(clusterStatus.groups.count) partitions would lose "
                    + "their quorum."
            )
        }
        if let files = try filesBehind(without: node.id, clusterStatus, isPermanent: false) {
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
