package import Homeserver
package import Partitions
package import Primitives

/// Reports the node's free disk space and uploaded files, and requests leadership transfers.
extension Node {
    /// Reports the free space on this node's disk. The partitions that this node leads use it from
    /// now on.
    package func updateStorageSpace(_ space: StorageSpace) {
        scheduler.inbox.put(.input(.space(space)))
    }

    /// Sets the partitions of which this node stores no new entries while it is a follower. It can
    /// be called before the node starts.
    package func pauseReplication(of partitions: Set<PartitionID>) {
        scheduler.inbox.put(.control { $0.pauseReplication(of: partitions) })
    }

    /// Reports whether this node has all uploaded files that it can fetch. Leaders do not promote
    /// its learners while it lacks any.
    package func updateHasFiles(_ hasFiles: Bool) {
        scheduler.inbox.put(.control { $0.setHasFiles(hasFiles) })
    }

    /// Reports the log indexes up to which a node, which may be this one, has copied the uploaded
    /// files. After the first call, a change of the voters waits for these reports.
    package func updateFileProgress(_ indexes: [PartitionID: LogIndex], of node: NodeID) {
        scheduler.inbox.put(.control { $0.setFileProgress(indexes, of: node) })
    }

    /// Requests that the leadership of every partition in which `node` is a voter moves to that
    /// node.
    package func transferLeads(to node: NodeID) {
        scheduler.inbox.put(.control { $0.transferLeaderships(to: node) })
    }

    /// Requests that this node becomes the only voter of a cluster of two nodes. The caller repeats
    /// the request until the other node has no votes.
    package func becomeOnlyVoter() { scheduler.inbox.put(.control { $0.becomeOnlyVoter() }) }

    /// Starts to transfer all leaderships to other nodes because this node is about to stop. The
    /// node continues to serve, but never becomes a leader again.
    package func beginHandover() { scheduler.inbox.put(.control { $0.beginHandover() }) }

    /// The progress of the handover. Blocks on the scheduler thread.
    package var handoverProgress: HandoverProgress {
        inspect { $0.handoverProgress() } ?? .impossible
    }
}
