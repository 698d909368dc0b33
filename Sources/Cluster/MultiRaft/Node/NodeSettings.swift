package import Homeserver
package import Partitions
package import Primitives
package import Projections

/// The settings with which a node starts.
package struct NodeSettings: Sendable {
    package var serverName: String
    package var partitions: Int
    package var scheduler = SchedulerSettings()
    /// The release that this node runs.
    package var release: Release {
        get { scheduler.release }
        set { scheduler.release = newValue }
    }
    package var accounts = AccountLimits()
    /// The state store layout. Partitions whose rows have another layout are rebuilt at startup.
    package var layout: RowLayout { release.layout }
    /// The node's ID in the cluster. A stored ID takes precedence.
    package var node = NodeID(1)
    /// The other nodes to contact until the state store lists any. A node with no peers and empty
    /// disks bootstraps a new cluster.
    package var peers: [NodeID] = []
    /// Whether the logs were pre-filled before the first start, in which case the replicas continue
    /// from them.
    package var isSeeded = false
    /// The maximum size of the entries in one append message, in bytes.
    package var appendBytes = NodeBounds.appendBytes
    /// Receives the duration of each synchronous log write, on the storage thread.
    package var observeLogSync: (@Sendable (_ nanoseconds: UInt64) -> Void)?
    /// Receives the time from the submission of each successful command to its result, in a
    /// scheduler iteration.
    package var observeCommit: (@Sendable (_ nanoseconds: UInt64) -> Void)?
    /// Receives each difference from another replica, in a scheduler iteration. If this node's
    /// replica is discarded, it is already out of service, but that decision is not durable yet.
    package var recordDivergence: (@Sendable (Divergence) -> Void)?
    package init(serverName: String, partitions: Int) {
        self.serverName = serverName
        self.partitions = partitions
    }
}

/// Limits on the memory and work of each partition. They are small because a node has dozens of
/// partitions.
enum NodeBounds {
    /// Returns the size of the cache of recent entries for followers, in addition to entries that
    /// are not yet durable. The partitions share 16 MiB, but each can cache a whole append.
    static func logCacheBytes(partitions: Int) -> Int {
        min(max((16 << 20) / partitions, appendBytes), 1 << 20)
    }
    /// The maximum size of proposed but uncommitted entries. Above it, commands are rejected until
    /// the disk catches up.
    static let uncommittedBytes = 8 << 20
    /// The maximum size of in-flight appends to one peer, shared equally by all partitions. A node
    /// that returns is sent the tails of dozens of logs at once.
    static let inflightBytes = 64 << 20
    static let appendBytes = 256 << 10
    /// The maximum number of bytes read from disk for one message to a follower. All other messages
    /// wait while it is encoded and encrypted.
    static let catchUpReadBytes = 128 << 10
    /// The maximum size of the entries read at once during a replay.
    static let applyingBytes = 1 << 20
    /// The number of replayed entries from which startup flushes the state store. Replaying fewer
    /// entries again is faster than flushing their rows.
    static let flushAfterReplayEntries = 256
}
