import Primitives
import RaftSnapshots

/// The thresholds for Raft snapshots and log truncation.
package struct SnapshotSettings: Sendable {
    /// A log's growth causes no snapshot until the log exceeds this size and half the size of the
    /// last snapshot. The second condition keeps the total work proportional to the writes. A busy
    /// partition may also use what the others leave unused; see `LogUsage`.
    package var logBytes = SettingDefaults.snapshotLogBytes
    /// The longest time for which a partition that has changed goes without a snapshot. It is also
    /// the age at which a truncated entry causes a compaction.
    package var intervalSeconds = SettingDefaults.snapshotIntervalSeconds
    /// The longest time for which the replicas of an unchanged partition are not compared.
    package var comparisonSeconds = SettingDefaults.snapshotIntervalSeconds
    /// The longest time for which truncation waits for a backup target.
    package var truncationWaitSeconds = SettingDefaults.truncationWaitSeconds
    /// Whether a restore has stopped the backups, which need the log when they resume.
    package var awaitsBackup = false
    package var chunkBytes = RaftSnapshotWriter.defaultChunkBytes

    package init() {}

    /// The longest time for which truncation waits for a lagging replica.
    var replicaWaitSeconds: Int { min(truncationWaitSeconds, 86_400) }

    /// The length of the turns in which the nodes may start compactions, one node after another.
    var turnMilliseconds: UInt64 { UInt64(min(max(intervalSeconds / 10, 1), 20)) * 1_000 }

    /// The upper limit of every pause between two attempts or compactions, in Raft ticks. It is one
    /// hour unless the interval is shorter.
    var pauseTicksMax: UInt64 { UInt64(min(intervalSeconds, 3_600)) * 10 }
}
