package import BackupFormat
import Homeserver
import MultiRaft
import Partitions
import Platform
package import Primitives
import Projections

/// The inputs that determine when a base backup is written and when objects expire.
extension SnapshotSource {
    /// The largest amount by which `clusterTime` can be ahead of the closed timestamp, in
    /// milliseconds.
    private static let closedLagMax: UInt64 = 15_000

    /// The current time. In a cluster, it is limited by the closed timestamp of the control
    /// partition, so that a wrong clock on this node has no effect. It is nil until
    /// that timestamp is known.
    package var clusterTime: WallTime? {
        let closed = node.closedTimestamp(.control).wallTime
        guard !node.isSingleNode else { return WallTime.now }
        guard closed > .zero else { return nil }
        return min(max(WallTime.now, closed), closed.adding(milliseconds: Self.closedLagMax))
    }

    /// Returns the cluster's backup window.
    package func backupWindow(daySeconds: Int) throws -> BackupWindow {
        let row = try node.view().reader(.control).backupWindow(at: clusterTime ?? .zero)
        let day = UInt64(daySeconds) * 1_000
        return BackupWindow(days: row.days, day: day, shortenedAt: row.shortenedAt)
    }

    /// The index of the current Raft snapshot of each partition that has one on this node.
    var snapshotIndexes: [PartitionID: LogIndex] {
        var indexes: [PartitionID: LogIndex] = [:]
        for status in node.partitions() where status.snapshot.snapshotIndex > .zero {
            indexes[status.partition] = status.snapshot.snapshotIndex
        }
        return indexes
    }
}
