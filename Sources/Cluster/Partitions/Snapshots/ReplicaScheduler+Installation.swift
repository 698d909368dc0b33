import MessageLog
package import Primitives
import Raft
import RaftSnapshots

/// Passes downloaded Raft snapshots to their replicas, and discards corrupt ones.
extension ReplicaScheduler {
    mutating func take(_ loaded: LoadedSnapshot) throws {
        let partition = loaded.snapshot.partition
        try with(partition) { try $0.receive(loaded) }
        touch(partition)
    }

    /// Stops using a Raft snapshot whose stored copy is corrupt. The replica then takes a new one
    /// from its rows, and truncates nothing in the meantime.
    ///
    /// - Parameter index: The index of the snapshot, or nil if its description is unreadable.
    package mutating func discardCorruptSnapshot(of partition: PartitionID, at index: LogIndex?) {
        with(partition) { replica in
            guard index == nil || replica.raft.reader.currentSnapshot?.index == index else {
                return
            }
            replica.raft.reader.currentSnapshot = nil
        }
        touch(partition)
    }

    /// Schedules a compaction that removes the partition's deleted generations from the disk even
    /// if a view could still read them when they were deleted.
    package mutating func noteDeletedRows(of partition: PartitionID) {
        with(partition) { $0.snapshotting.hasGarbage = true }
    }
}
