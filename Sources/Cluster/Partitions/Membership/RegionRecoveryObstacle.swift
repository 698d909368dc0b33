package import Homeserver
package import Primitives

/// A reason why the recovery of a region must not start now.
package enum RegionRecoveryObstacle: Hashable, Sendable {
    case unknownRegion
    /// This node does not know the voters of every partition.
    case replicasAwaited
    /// This node or one of its peers reaches these nodes of the region.
    case running([NodeID])
    /// A partition that belongs to the whole cluster has no quorum.
    case noQuorum
    case tooFewSurvivors(Int)
    /// These nodes outside the region are down, and may have the longest surviving logs.
    case absent([NodeID])
}

extension ClusterStatus {
    /// Returns why the recovery of a region must not start now, or nil if it can.
    package func obstacle(
        toRecoveryOf region: String,
        _ topology: Topology
    ) -> RegionRecoveryObstacle? {
        let lost = topology.members(in: region).map(\.id)
        guard !region.isEmpty, !lost.isEmpty else { return .unknownRegion }
        guard awaited == 0 else { return .replicasAwaited }
        let behindBrokenLinks = nodes.first { $0.id == own }?.unreached ?? []
        let running = lost.filter { isUp($0) || behindBrokenLinks.contains($0) }
        guard running.isEmpty else { return .running(running) }
        guard withoutQuorum.allSatisfy(topology.isReserved) else { return .noQuorum }
        // Another region can be lost too. Its own recovery then follows.
        let absent = topology.members.filter { !isUp($0.id) }
        let otherLost = Set(withoutQuorum.compactMap { topology.region(of: $0) }).filter {
            !topology.members(in: $0).contains { isUp($0.id) }
        }
        let survivors = topology.members.filter {
            $0.region != region && !otherLost.contains($0.region)
        }
        guard survivors.count >= Topology.failureDomainsMin else {
            return .tooFewSurvivors(survivors.count)
        }
        let awaitedNodes = survivors.filter(absent.contains).map(\.id)
        return awaitedNodes.isEmpty ? nil : .absent(awaitedNodes)
    }

    /// Returns the partitions whose other voters are not a majority without `lost`.
    package func withoutQuorum(afterLossOf lost: [NodeID]) -> [PartitionID] {
        groups.filter { $0.failuresLeft { !lost.contains($0) } < 0 }.map(\.partition)
    }

    /// Returns the partitions that would have no quorum after the removal of a node.
    ///
    /// The recovery of a region waits for every other node. The region's partitions therefore do
    /// not prevent the removal of a node that is down and belongs to another region.
    package func preventingRemoval(of node: NodeID, _ topology: Topology) -> [PartitionID] {
        let unavailable = groups.filter { group in
            guard group.failuresLeft(isUp) < 0 else { return false }
            guard !isUp(node), topology.isReserved(group.partition) else { return true }
            return (group.voters + group.outgoing).contains(node)
        }
        return unavailable.map(\.partition) + losingQuorum(without: node)
    }
}
