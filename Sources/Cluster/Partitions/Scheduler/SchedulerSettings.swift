package import Primitives

/// The limits and timeouts of the `ReplicaScheduler`. Ticks are Raft ticks, of which there are ten
/// a second.
package struct SchedulerSettings: Sendable {
    /// The limits of the to-device messages that one partition queues for one other region. These
    /// messages do not count towards the other limits of an outbox.
    package struct ToDeviceQuota: Sendable {
        /// The limit of one sender, which is enough for about 20,000 room keys.
        package var senderBytes = 32 << 20
        /// The total above which each sender is limited to `guaranteedBytes`.
        package var partitionBytes = 256 << 20
        package var guaranteedBytes = 2 << 20
        /// The limit of one sender in a queue whose target is applying messages. It bounds the
        /// delay that a sender causes for others. The backlog of a network cut does not count.
        package var burstBytes = 2 << 20
    }

    /// The release that this node runs.
    package var release = Release.current
    /// A partition requests more keys when it has fewer IDs left than this.
    package var keysLow: UInt64 = 32
    package var keyBlock = 64
    /// The number of server keys to create, including some reserved for later use.
    package var serverKeys = 16
    /// The minimum interval between a partition's receipt entries (200 ms).
    package var receiptTicks: UInt64 = 2
    /// The longest time for which a write that may wait is held (300 ms).
    package var holdTicks: UInt64 = 3
    /// The number of iterations with such writes, in quick succession, after which they are held.
    package var holdAfterIterations: UInt64 = 8
    /// The maximum time that a response waits for other partitions to apply the command's messages.
    package var propagationTicks: UInt64 = 10
    /// The number of applied outbox messages that are deleted together, so that most entries do not
    /// cause a second entry.
    package var acknowledgementBatchSize: UInt64 = 64
    /// The timeout for commands that wait for keys.
    package var parkedTicks: UInt64 = 50
    /// The maximum number of in-flight messages from one partition to another.
    package var messagesInFlight = 32
    /// The maximum number of in-flight messages from one partition to all others, although each
    /// target is always allowed one. A message can cost as much as a client's command, and one
    /// display name change can produce messages for hundreds of rooms. The limit lets commands run
    /// in between.
    package var messagesInFlightTotal = 32
    /// The time after which a target that applies none of its queued messages is stalled (5 s).
    package var outboxStalledTicks: UInt64 = 50
    /// The limits of one partition's queue for one stalled target. Commands that would add to a
    /// full queue are rejected.
    package var outboxMessagesMax = 10_000
    package var outboxBytesMax = 4 << 20
    /// The share of one account in a queue, even if its target is not stalled. Further commands of
    /// the account are rejected, and its excess does not count towards the limits of the queue.
    package var outboxMessagesPerAccountMax = 1_000
    package var outboxBytesPerAccountMax = 512 << 10
    package var toDeviceQuota = ToDeviceQuota()
    /// The maximum number of requests from this node's clients in flight to remote leaders.
    package var requestsMax = 8_192
    /// The interval after which a read repeats its request to the leader (1 s). The read fails
    /// after `readTicks` (5 s).
    package var readRetryTicks: UInt64 = 10
    package var readTicks: UInt64 = 50
    /// The timeout for a request to another node (2 s).
    package var responseTicks: UInt64 = 20
    /// The interval between coalesced heartbeats (200 ms).
    package var heartbeatTicks: UInt64 = 2
    /// A node transfers its leaderships if its disk takes longer than this for one batch (2 s).
    package var stalledTicks: UInt64 = 20
    /// The time for which a partition's leadership stays in place after moving to a node with more
    /// space (30 s).
    package var spaceCooldownTicks: UInt64 = 300
    /// The bytes of rows that one iteration may produce before the remaining entries wait for the
    /// next. A long replay must not be held in memory at once.
    package var passRowBytes = 16 << 20
    /// The bytes of cached log that one iteration sends to lagging followers. All other work waits
    /// meanwhile.
    package var catchUpBytes = 64 << 10
    /// The interval at which a leader checks whether a membership change is due.
    package var memberTicks: UInt64 = 10
    /// A node that has been unreachable for this long is not counted on for a membership change.
    package var missingTicks: UInt64 = 30
    /// The time after startup within which peers report whether this node's data directory was
    /// rolled back (2 s).
    package var rollbackCheckTicks: UInt64 = 20
    /// The downtime after which another node replaces a voter (10 min).
    package var downTicks: UInt64 = 6_000
    /// The time for which a node must be up before leaders return to it (10 s).
    package var steadyTicks: UInt64 = 100
    /// Without a placement policy, the time for which all voters must be up and unchanged before
    /// the leaders are spread over them.
    package var balanceTicks = UInt64(SettingDefaults.balanceSeconds) * 10
    /// Whether a learner is promoted only after its node reports that it has all uploaded files.
    package var requiresFilesToVote = false
    package var snapshots = SnapshotSettings()
    package init() {}
}
