import Homeserver
import Primitives
import Raft

/// The progress of a stopping node in transferring its leaderships to other nodes.
package enum HandoverProgress: Sendable {
    /// The remaining nodes have no quorum, so none of them could lead after this node has stopped.
    case impossible
    case inProgress
    /// Another node leads every partition.
    case complete
}

/// Transfers all leaderships before the node stops, so that no partition waits for an election.
extension ReplicaScheduler {
    /// A voter that lacks at most this many entries can take over without a noticeable delay.
    private static var lagEntriesMax: UInt64 { 100 }

    /// Starts to transfer all leaderships. From now on, the node starts no election, and its
    /// heartbeats ask the peers not to transfer leadership to it.
    package mutating func beginHandover() {
        peerTracker.isStopping = true
        peerTracker.nextTick = tick
    }

    package mutating func handoverProgress() -> HandoverProgress {
        guard hasQuorumWithoutThisNode() else { return .impossible }
        // This node's vote may be needed until the successor has won its election.
        return ownPartitions().allSatisfy { remoteLeader(of: $0) != nil } ? .complete : .inProgress
    }

    private mutating func hasQuorumWithoutThisNode() -> Bool {
        let staying = peerTracker.nodes.filter(peerTracker.isStaying)
        return !staying.isEmpty && hasMajorityInOwnPartitions(staying)
    }

    /// Continues the handover of a stopping node.
    mutating func handOver() {
        if hasQuorumWithoutThisNode() { transferToSuccessors() }
    }

    /// Starts a transfer for each partition that this node leads and is not yet transferring.
    mutating func transferToSuccessors() {
        var leaderships: [NodeID: Int] = [:]
        for id in partitions {
            with(id) { replica in
                let next = replica.raft.transferee
                leaderships[(next == .none ? replica.raft.leader : next).node, default: 0] += 1
            }
        }
        for id in partitions {
            guard let successor = successor(for: id, leaderships) else { continue }
            with(id) { $0.raft.transferLeadership(to: successor) }
            touch(id)
            peerTracker.lastSuccessors[id] = successor
            leaderships[successor.node, default: 0] += 1
        }
    }

    /// Returns the next leader of a partition, or `nil` if no transfer is due.
    ///
    /// The criteria are, in this order: the voter is not impaired, the previous attempt did not
    /// fail with it, its log is up to date, it has the most disk space, it has the fewest broken
    /// links, it is in the partition's region, and it leads the fewest partitions.
    private mutating func successor(
        for partition: PartitionID,
        _ leaderships: [NodeID: Int]
    ) -> ReplicaID? {
        guard let status = with(partition, { $0.raft.isLeader ? $0.raft.status() : nil }) ?? nil,
            status.transferee == .none
        else { return nil }
        let region = topology.region(of: partition)
        let candidates = status.members.filter {
            !$0.isLearner && peerTracker.isStaying($0.id.node)
        }
        .map { member in
            let isUpToDate =
                member.state == .replicate
                && member.match.raw + Self.lagEntriesMax >= status.last.index.raw
            let isLocal = region == nil || topology.region(of: member.id.node) == region
            let rank: [Int] = [
                peerTracker.isImpaired(member.id.node) ? 1 : 0,
                member.id == peerTracker.lastSuccessors[partition] ? 1 : 0,
                isUpToDate ? 0 : 1,
                Int((peerTracker.spaces[member.id.node] ?? .critical).rawValue),
                unreached(by: member.id.node).count,
                isLocal ? 0 : 1,
                leaderships[member.id.node] ?? 0,
            ]
            return (id: member.id, rank: rank)
        }
        return candidates.min { $0.rank.lexicographicallyPrecedes($1.rank) }?.id
    }
}
