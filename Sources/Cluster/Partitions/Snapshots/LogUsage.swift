import Homeserver
import Primitives

/// The disk space that a node's logs use in addition to their current Raft snapshots.
///
/// The partitions share one allowance. A few busy partitions therefore cause a snapshot or a
/// compaction only when the node as a whole needs the space.
struct LogUsage {
    /// The entries since the last snapshots.
    fileprivate var logBytes: UInt64 = 0
    /// The truncated entries and replaced snapshots that are still on the disk.
    fileprivate var garbageBytes: UInt64 = 0
    /// The allowance of a node without snapshots.
    fileprivate var minimumBytes: UInt64 = 0
    fileprivate var allowedBytes: UInt64 = 0

    /// Whether long logs must be truncated. A quarter of the allowance is left for garbage, so that
    /// one compaction serves several snapshots.
    var needsSnapshot: Bool { logBytes > minimumBytes / 4 * 3 }
    var needsCompaction: Bool { logBytes + garbageBytes > allowedBytes }
}

extension ReplicaScheduler {
    mutating func logUsage() -> LogUsage {
        var usage = LogUsage()
        for id in snapshotPartitions {
            let share = id == .control || id == .audit ? 0 : UInt64(settings.snapshots.logBytes)
            with(id) { replica in
                usage.logBytes += replica.snapshotting.logBytes ?? 0
                usage.garbageBytes += replica.snapshotting.deferredGarbage?.bytes ?? 0
                usage.minimumBytes += share
                usage.allowedBytes += max(share, replica.snapshotting.rows.snapshot.byteCount / 2)
            }
        }
        return usage
    }
}
