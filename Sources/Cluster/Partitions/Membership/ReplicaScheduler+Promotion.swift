package import Primitives
import Raft

/// The conditions for promoting a learner, other than an up-to-date log.
///
/// Uploaded files and wrap keys are replicated outside the log. Both are durable once a majority of
/// the voters has them, so a voter that lacks them would weaken that guarantee.
extension ReplicaScheduler {
    /// Sets whether this node has all uploaded files that it can fetch. Heartbeats report the
    /// value.
    package mutating func setHasFiles(_ hasFiles: Bool) { peerTracker.hasFiles = hasFiles }

    /// Sets the log indexes up to which a node has copied the uploaded files.
    package mutating func setFileProgress(_ indexes: [PartitionID: LogIndex], of node: NodeID) {
        membership.fileProgress[node] = indexes
    }

    /// Sets the learners of the key partition that hold all wrap keys of this node. After the first
    /// call, this node promotes no other learner of that partition.
    package mutating func setWrapKeyHolders(_ learners: Set<ReplicaID>) {
        membership.wrapKeyHolders = learners
    }

    /// Returns the learners of a partition that lack uploaded files or wrap keys.
    mutating func unpreparedLearners(of partition: PartitionID) -> [ReplicaID] {
        let learners = with(partition) { $0.raft.configuration.learners } ?? []
        return learners.filter { learner in
            !hasFiles(learner, of: partition)
                || partition == .keys && membership.wrapKeyHolders?.contains(learner) == false
        }
    }

    private func hasFiles(_ learner: ReplicaID, of partition: PartitionID) -> Bool {
        #if PLANTED_BUGS
        if PlantedBug.promotedWithoutFiles.isActive { return true }
        #endif
        guard settings.requiresFilesToVote else { return true }
        // A heartbeat that does not list the replica may predate the loss of the node's disk.
        let reported = peerTracker.lastHeartbeats[learner.node] ?? []
        return peerTracker.nodesWithFiles.contains(learner.node)
            && reported.contains { $0.partition == partition && $0.replica == learner }
    }
}
