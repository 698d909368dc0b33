import Homeserver
import MessageLog
import Primitives
import Projections
import Raft

/// A commit index that a log batch makes durable.
struct StoredCommit: Sendable {
    var partition: PartitionID
    var replica: ReplicaID
    var index: LogIndex
}

/// Keeps a node from serving an older state after a crash than it served before.
///
/// A node of a multi-region cluster serves its local rows during a network cut, when no leader can
/// repeat which entries are committed. It therefore applies an entry only after the commit index is
/// on its own disk. Other nodes serve nothing without a leader, and avoid that second sync.
extension ReplicaScheduler {
    /// Starts or ends the wait for the stored commit index, as the control partition requires.
    mutating func updateApplyLimits() throws {
        guard areApplyLimitsStale else { return }
        areApplyLimitsStale = false
        let found = try with(.control) { try $0.decider.rows.topology($0.decider.map) }
        let isMultiRegion = (found ?? topology).isMultiRegion
        #if PLANTED_BUGS
        if PlantedBug.servedBeforeStored.isActive { return }
        #endif
        for id in partitions where with(id, { $0.raft.applyLimit != nil }) != isMultiRegion {
            with(id) {
                $0.raft.applyLimit = isMultiRegion ? $0.applied : nil
                $0.mustStoreCommit = true
            }
            touch(id)
        }
    }

    /// Lets a replica apply the entries up to a commit index that has become durable.
    mutating func finish(_ stored: StoredCommit) {
        with(stored.partition) { replica in
            guard replica.raft.id == stored.replica, let limit = replica.raft.applyLimit else {
                return
            }
            replica.raft.applyLimit = max(limit, stored.index)
        }
        touch(stored.partition)
    }
}

extension PartitionReplica {
    /// Adds the commit index to the log batch, if it must not wait for the next append.
    mutating func storeCommit(into log: inout LogBatch, _ batch: inout InFlightBatch) {
        let isAwaited = raft.applyLimit != nil
        guard mustStoreCommit || isAwaited else { return }
        let committed = raft.reader.log.committed
        guard mustStoreCommit || committed > lastStoredCommit else { return }
        (mustStoreCommit, lastStoredCommit) = (false, committed)
        if raft.reader.log.storeCommitted(into: &log.rows) { log.mustSync = true }
        guard isAwaited else { return }
        batch.commits.append(StoredCommit(partition: id, replica: raft.id, index: committed))
    }
}
