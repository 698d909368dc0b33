import Primitives
import RaftSnapshots

/// The thresholds for Raft snapshots and log truncation.
package struct SnapshotSettings: Sendable {
    /// A snapshot is due when the log since the last one exceeds this size and half the size of the
    /// last snapshot. The second condition keeps the total work proportional to the writes.
    package var logBytes = SettingDefaults.snapshotLogBytes
    /// The longest time for which a partition that has changed goes without a snapshot.
    package var intervalSeconds = SettingDefaults.snapshotIntervalSeconds
    /// The longest time for which the replicas of an unchanged partition are not compared.
    package var comparisonSeconds = SettingDefaults.snapshotIntervalSeconds
    /// The longest time for which truncation waits for a backup target.
    package var truncationWaitSeconds = SettingDefaults.truncationWaitSeconds
    package var chunkBytes = RaftSnapshotWriter.defaultChunkBytes

    package init() {}

    /// The longest time for which truncation waits for a lagging replica.
    var replicaWaitSeconds: Int { min(truncationWaitSeconds, 86_400) }

    /// The upper limit of every pause between two attempts or compactions, in Raft ticks. It is one
    /// hour unless the interval is shorter.
    var pauseTicksMax: UInt64 { UInt64(min(intervalSeconds, 3_600)) * 10 }
}
