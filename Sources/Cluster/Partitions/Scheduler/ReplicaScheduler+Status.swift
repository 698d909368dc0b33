import Primitives
import Raft

/// Reports the state of the replicas to administrators.
extension ReplicaScheduler {
    /// Returns the status of every replica, sorted by partition.
    package mutating func statuses() -> [PartitionStatus] {
        partitions.compactMap { id in
            with(id) { [membership, tick] replica in
                let status = replica.raft.status()
                // A replica keeps its last leader until another is elected, even if that leader is
                // down.
                let isReachable = membership.isUp(status.leader.node, tick)
                return PartitionStatus(
                    partition: id,
                    term: status.term,
                    leader: status.leader,
                    hasLeader: replica.raft.isLeader || (status.leader != .none && isReachable),
                    isLeader: replica.raft.isLeader,
                    last: status.last.index,
                    committed: status.committed,
                    applied: replica.applied,
                    snapshot: replica.snapshotStatus,
                    uploadPause: replica.uploadFence.lastPause
                )
            }
        }
    }
}
