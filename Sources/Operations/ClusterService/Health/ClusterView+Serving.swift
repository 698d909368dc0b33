import ClusterReports
import Homeserver
import MultiRaft
import Partitions
import Platform
import Primitives

/// The effects of degraded nodes on readiness and on the failure tolerance.
extension ClusterView {
    var serving: ServingTable { reports.serving.withLock { $0 } }

    /// This node's problems. Only a peer in the same region makes the node unready, because each
    /// region can have its own load balancer.
    var ownServing: Health.Serving {
        let (table, topology, own) = (serving, node.topology, node.number)
        let cause = table.degradation(of: own, now: .now) {
            !topology.isMultiRegion || topology.region(of: $0) == topology.region(of: own)
        }
        return Health.Serving(problems: table.problems(of: own), cause: cause)
    }

    /// Returns why a node is degraded, or nil if it is not.
    func degradation(of node: NodeID) -> Degradation? { serving.degradation(of: node, now: .now) }

    /// Returns the number of further nodes that may fail, if the degraded nodes count as failed.
    func failureTolerance(_ status: ClusterStatus) -> Int {
        max(0, status.markingDown { degradation(of: $0) != nil }.failuresLeft)
    }
}

extension ClusterStatus {
    /// Returns the status that the cluster would have if the selected nodes were down.
    func markingDown(where isDown: (NodeID) -> Bool) -> ClusterStatus {
        var status = self
        for index in nodes.indices where isDown(nodes[index].id) {
            status.nodes[index].hasEnded = true
        }
        return status
    }
}
