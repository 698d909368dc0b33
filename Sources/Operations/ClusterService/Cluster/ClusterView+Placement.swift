package import AdminProtocol
import Homeserver
import MultiRaft
import Partitions
import Primitives

/// Reports on regions and the placement policy.
extension ClusterView {
    /// Returns the result of `cluster.placement`.
    package func placement() throws(AdminFailure) -> PlacementResponse {
        placement(try clusterStatus()) ?? PlacementResponse()
    }

    /// Returns the policy and whether the cluster meets it, or nil if there is no policy.
    func placement(_ status: ClusterStatus) -> PlacementResponse? {
        let topology = node.topology
        guard let policy = topology.policy else { return nil }
        let problems = status.placementProblems(topology)
        return PlacementResponse(
            homeRegion: policy.homeRegion,
            survive: "\(policy.goal)",
            goalMet: problems.isEmpty,
            misplacedLeaders: Int64(status.misplacedLeaders(topology).count),
            problems: problems.isEmpty ? nil : problems
        )
    }

    /// Returns the regions whose own partitions have no quorum, in sorted order.
    ///
    /// The result is empty if a partition with the control partition's voters has no quorum either,
    /// because that affects all users.
    func regionsWithoutQuorum(_ status: ClusterStatus) -> [String] {
        let topology = node.topology
        guard !status.withoutQuorum.contains(where: topology.followsControl) else { return [] }
        return Set(status.withoutQuorum.compactMap { topology.region(of: $0) }).sorted()
    }

    /// Returns the `quorum` field of `cluster.status`.
    func quorumText(_ status: ClusterStatus) -> String {
        let lost = status.withoutQuorum.count
        guard lost > 0 else {
            return status.awaited == 0
                ? "yes"
                : "unknown: this node has not received \(status.awaited) of its replicas yet"
        }
        let counts = "\(lost) of \(status.groups.count) partitions have no quorum"
        let regions = regionsWithoutQuorum(status).joined(separator: ", ")
        return regions.isEmpty ? "no: \(counts)" : "partial: \(counts) (region \(regions))"
    }

    /// Returns the next step for a cluster whose nodes are all up, or nil if placement needs none.
    func placementAdvice(_ status: ClusterStatus) -> String? {
        let topology = node.topology
        guard let policy = topology.policy else {
            guard topology.members.count >= Topology.failureDomainsMin,
                topology.members.contains(where: { !$0.region.isEmpty })
            else { return nil }
            return "The regions of the nodes have no effect until you set a policy with "
                + "`warbler cluster placement`. "
                + "See `warbler guide Regions#set-the-placement-policy`."
        }
        guard topology.problem(with: policy) == nil else {
            return "The nodes cannot meet the placement policy. Add nodes, or change or clear the "
                + "policy with `warbler cluster placement`."
        }
        return status.placementProblems(topology).isEmpty
            ? nil : "The survival goal is not met. See the problems under `placement`."
    }
}
