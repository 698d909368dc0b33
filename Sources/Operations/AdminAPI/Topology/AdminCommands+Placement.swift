import AdminProtocol
import ClusterService
import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives

/// The command that sets the placement policy, and the policy's checks of other commands.
extension AdminCommands {
    func setPlacement(_ request: PlacementRequest) throws -> PlacementResponse {
        let policy = try request.policy()
        do {
            _ = try submit(.setPlacementPolicy(SetPlacementPolicy(policy)), to: .control)
        } catch let error as MatrixError where error.code == .invalidParam {
            throw AdminFailure(
                .clusterPlacement,
                "Cannot set the placement policy. \(error.message)"
            )
        }
        return try view.placement()
    }

    /// Refuses to remove a running node that the survival goal needs. A node that is down
    /// contributes nothing to the goal, so it can be removed.
    func checkGoal(
        without leaving: ClusterView.KnownNode,
        _ status: ClusterStatus
    ) throws {
        guard status.isUp(leaving.id), let problem = goalProblem(without: leaving.id) else {
            return
        }
        throw AdminFailure(
            .clusterPlacement,
            "Cannot remove node \(leaving.name), because the placement policy could not be "
                + "met afterwards. \(problem) To change the policy, run `warbler cluster placement`."
        )
    }

    /// Returns how the removal of a node would affect placement, or nil if only votes would move.
    func placementWarning(without leaving: NodeID) -> String? {
        if let problem = goalProblem(without: leaving) {
            return "The placement policy cannot be met without this node. \(problem)"
        }
        let topology = node.topology
        guard let region = topology.region(of: leaving),
            let home = topology.effectivePolicy?.homeRegion, region != home,
            topology.roomPartitions(in: region)
                != topology.without(leaving).roomPartitions(in: region)
        else { return nil }
        return "Without this node, region \(region) has too few nodes for its own rooms, so they "
            + "move to the home region \(home)."
    }

    /// Returns why the policy, which the members can meet now, could not be met without a node.
    private func goalProblem(without leaving: NodeID) -> String? {
        let topology = node.topology
        guard let policy = topology.policy, topology.problem(with: policy) == nil else {
            return nil
        }
        return topology.without(leaving).problem(with: policy)
    }
}

extension PlacementRequest {
    /// Returns the requested policy, or nil if the request clears the policy.
    fileprivate func policy() throws -> PlacementPolicy? {
        guard homeRegion != nil || survive != nil else { return nil }
        guard let homeRegion else { throw AdminFailure.missingArgument("home_region") }
        guard let goal = SurvivalGoal.allCases.first(where: { "\($0)" == survive }) else {
            throw AdminFailure.badArgument("The survival goal must be `zone`, `region` or `mixed`.")
        }
        return PlacementPolicy(homeRegion: homeRegion, goal: goal)
    }
}
