package import Primitives

/// The state of one replica's Raft snapshots and log truncation, for administrators.
package struct SnapshotStatus: Sendable {
    /// The reason why a replica did not keep the last snapshot that it attempted.
    package enum Problem: Hashable, Sendable {
        /// The replica's rows differ from those of other replicas at the same log index, and no
        /// agreeing majority is available to replace the replica.
        case diverged
        /// The rows could not be read, or the snapshot could not be read back.
        case unreadable(String)
        /// Free disk space fell below the critical reserve.
        case noSpace
    }

    /// The index of the current snapshot, or 0 if there is none.
    package var snapshotIndex = LogIndex.zero
    /// The size of the current snapshot before compression.
    package var byteCount: UInt64 = 0
    /// The index of the first entry in the log.
    package var firstIndex = LogIndex(1)
    /// The entries up to this index, and the rows that they deleted, have left the disk.
    package var compactedIndex = LogIndex.zero
    /// The number of snapshots that the replica has completed since it was opened.
    package var completedCount: UInt64 = 0
    package var problem: Problem?
}
