import Homeserver
package import Primitives
import Raft

/// Keeps leaderships away from the nodes that `ImpairmentDetector` finds slow.
extension ReplicaScheduler {
    /// Records which nodes are impaired. The change takes effect with the next heartbeats.
    package mutating func setImpairmentStatus(_ status: ImpairmentStatus) {
        peerTracker.impairmentStatus = status
    }

    /// Sets the nodes that lack a resource. They must not lead, but still vote at full speed.
    package mutating func setNodesWithFailedProbes(_ nodes: Set<NodeID>) {
        peerTracker.nodesWithFailedProbes = nodes
    }

    /// Returns whether this node is impaired, and its peers can elect leaders and accept writes
    /// without it. A slow leader is better than none.
    mutating func yieldsToFasterPeers() -> Bool {
        guard let own = peerTracker.own, peerTracker.isImpaired(own) else { return false }
        // On a lossy network, this node is rarely in contact with all peers at once.
        let running = peerTracker.nodes.filter(peerTracker.isLive).flatMap {
            [$0] + peerTracker.links.reportedSteady[$0, default: []]
        }
        var able: [PartitionID: [ReplicaID]] = [:]
        for node in peerTracker.nodes where running.contains(node) {
            guard !peerTracker.stopping.contains(node), !peerTracker.isSlow(node),
                (peerTracker.spaces[node] ?? .critical).rawValue <= space.rawValue,
                unreached(by: node).allSatisfy(peerTracker.isImpaired)
            else { continue }
            for other in peerTracker.lastHeartbeats[node] ?? [] where other.state != .gone {
                #if PLANTED_BUGS
                if PlantedBug.slowLeaderStays.isActive, other.state != .leader { continue }
                #endif
                able[other.partition, default: []].append(other.replica)
            }
        }
        return ownPartitions().allSatisfy { id in
            let voters = with(id) { $0.raft.configuration.voters } ?? []
            let others = able[id, default: []].filter(voters.contains)
            let hasOwnVote = !peerTracker.isSlow(own) && voters.contains { $0.node == own }
            return 2 * (others.count + (hasOwnVote ? 1 : 0)) > voters.count
                && !others.allSatisfy { peerTracker.isImpaired($0.node) }
        }
    }

    /// Returns the members of a partition that are on impaired nodes.
    mutating func impairedReplicas(of partition: PartitionID) -> [ReplicaID] {
        let members = with(partition) { $0.raft.configuration.members } ?? []
        return members.filter { peerTracker.isImpaired($0.node) }
    }
}
