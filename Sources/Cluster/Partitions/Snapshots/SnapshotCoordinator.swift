import Primitives

/// The scheduler's state for Raft snapshots, log truncation and compaction, apart from the state
/// that each replica keeps in `SnapshotTaking`.
struct SnapshotCoordinator: Sendable {
    /// A compaction that is waiting or running.
    struct Compaction: Sendable {
        /// The index through which each partition's log was truncated when the compaction was
        /// planned.
        var bases: [(partition: PartitionID, index: LogIndex)] = []
        var ranges: [ClosedRange<PartitionID>] = []
        /// The partitions whose expired rows are removed first, because disk space is short.
        var expired: [PartitionID] = []
        /// The sequence numbers of both databases after the truncations became durable.
        var sequences: (log: UInt64, state: UInt64)?
        var startTick: UInt64 = 0
    }

    var stores: SnapshotStores?
    /// The tick of the next pass over all replicas. It is 0 after an event that needs one.
    var nextPassTick: UInt64 = 0
    /// The partitions whose attempts need tasks, oldest first.
    var queue: [PartitionID] = []
    var isTaskRunning = false
    /// The outcome of the last task, until the scheduler has a log batch for its chunk.
    var outcome: SnapshotTask.Outcome?
    /// The log batch that must be durable before the next task starts.
    var awaitedBatch: UInt64?
    /// The partition of the last `SnapshotDue` proposal. The search for the next starts after it.
    var lastStarted = PartitionID.control

    /// The last report of each other node, and the tick at which it arrived.
    var reports: [NodeID: (report: SnapshotReport, tick: UInt64)] = [:]
    var sentReport: (report: SnapshotReport, tick: UInt64)?
    /// The last index of each partition that no backup target needs.
    var shippedEnds: [PartitionID: LogIndex] = [:]

    var compaction: Compaction?
    var nextCompactionTick: UInt64 = 0
}
