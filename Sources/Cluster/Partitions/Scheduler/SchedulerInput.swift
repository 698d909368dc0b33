package import Homeserver
package import KeyValue
package import MatrixModel
package import MessageLog
package import Primitives
package import Raft

/// An input to the `ReplicaScheduler`.
package enum SchedulerInput: Sendable {
    /// A command for a partition, whose outcome is returned under `token`. Its entry is timestamped
    /// later than `after`, the sender's clock, because the sender may have seen everything up to
    /// that time.
    case command(PartitionID, Command, after: HybridTimestamp = .zero, token: UInt64)
    /// Receipts for one room, with an outcome like that of a command. They are not commands: the
    /// leader merges them and records only each reader's furthest receipt.
    case receipts(PartitionID, ReceiptsSet, after: HybridTimestamp = .zero, token: UInt64)
    /// A Raft message from another replica of the partition.
    case message(PartitionID, Message)
    /// A request to add replicas of another node.
    case addReplicas(AddReplicaRequest)
    /// A request from a node whose copy of some entries is corrupt.
    case repairRequest(RepairRequest)
    case repairResponse(RepairResponse)
    /// Another node's process has exited. The node counts as down until a new process reports its
    /// replicas.
    case ended(NodeID)
    /// A reader of the log found these applied entries to be corrupt.
    case corrupt(PartitionID, [LogIndex])
    /// A request from another node for a partition led here.
    case request(PeerRequest)
    /// The outcome of a request to a leader on another node.
    case outcome(PeerOutcome)
    /// A typing notification from a local client for a room of this partition, to be sent to the
    /// other nodes.
    case typing(PartitionID, PeerTyping)
    /// A typing notification from another node.
    case remoteTyping(PeerTyping)
    /// A linearizable read (ReadIndex), which completes when the state store contains everything
    /// now committed in these partitions. It fails with `nil` after a timeout.
    case read([PartitionID], token: UInt64)
    /// A request that completes, as a read at index 0, once this node can serve all these
    /// partitions and has applied their existing entries. It fails if one is out of service.
    case awaitReady([PartitionID], token: UInt64)
    /// The storage thread has made this batch and all earlier ones durable.
    case logSynced(batch: UInt64)
    /// The result of a `LogRead`.
    case logRead(PartitionID, CatchUp, NextEntries?)
    /// The node has downloaded the Raft snapshot of a `SnapshotDemand`.
    case snapshotLoaded(LoadedSnapshot)
    /// The support between nodes has changed.
    case support(NodeSupport, now: MonotonicTime)
    /// A coalesced heartbeat from another node.
    case heartbeat(CoalescedHeartbeat)
    /// Whether this node's replicas accept proposals from now on. If not, commands fail with
    /// `unavailable` while reads continue.
    case acceptProposals(Bool)
    /// The node's free disk space has changed. The node that decides a command determines whether
    /// there is space for it.
    case space(StorageSpace)
    /// The delay for deferred work has elapsed.
    case pauseOver
    /// One Raft tick has elapsed.
    case tick
    /// Removes a partition's entries up to and including an index, once its state store and the
    /// remaining log agree. It completes, as a read at that index, when the removal is durable.
    case trimLog(PartitionID, through: LogIndex, token: UInt64)
    /// Another node's progress with Raft snapshots.
    case snapshotReport(SnapshotReport)
    /// The hashes of another node's recent row changes.
    case rowHashes(RowHashReport)
    /// The result of a `SnapshotTask`.
    case snapshotTask(SnapshotTask.Outcome)
    /// The log entries that the backup targets still need, from this node or from another.
    case shipped(ShippedEnds, isLocal: Bool)
    /// Keys have changed, so commands that waited for keys can be retried. The value lists the
    /// destroyed keys.
    case keysChanged([UInt64])
}

/// A generator of the tokens that match responses to requests. No other boot of this node issues
/// the same tokens, because the response to a read may reach a follower that has since restarted,
/// where it must not satisfy a different read.
package struct ResponseTokens: Sendable {
    private static let schedulerBit: UInt64 = 1 << 63

    private var next: UInt64

    /// - Parameter bootEpoch: The node's boot epoch, which increases at every start.
    package init(bootEpoch: UInt64) { next = bootEpoch << 40 }

    /// A generator of a separate range of tokens, for the requests that the scheduler itself sends
    /// and receives.
    package var forScheduler: ResponseTokens {
        var tokens = self
        tokens.next |= Self.schedulerBit
        return tokens
    }

    static func isSchedulerToken(_ token: UInt64) -> Bool { token >= schedulerBit }

    package mutating func take() -> UInt64 {
        defer { next += 1 }
        return next
    }
}

/// The outcome of a command, as reported to its sender.
package enum CommandOutcome: Hashable, Sendable {
    /// The command was applied at this index of its partition.
    case completed(CommandResult, LogIndex)
    case rejected(MatrixError)
    /// The command had no effect and can be retried. The text gives the reason, for the diagnostic
    /// log.
    case unavailable(String)
    /// The command may have taken effect. Retry it with the same command ID.
    case outcomeUnknown
}

/// The status of one replica, for administrators.
package struct PartitionStatus: Sendable {
    package var partition: PartitionID
    package var term: Term
    /// The last known leader.
    package var leader: ReplicaID
    /// Whether the leader is this node or a node with which it has two-way contact.
    package var hasLeader: Bool
    package var isLeader: Bool
    package var last: LogIndex
    package var committed: LogIndex
    package var applied: LogIndex
    package var snapshot = SnapshotStatus()
    /// The latest pause of uploads, until this leader proposes a change of the voters.
    package var uploadPause: UploadPause?
}

/// The error thrown when a replica must apply a corrupt entry and cannot get past it.
package struct UnappliableEntry: Error, Sendable {
    package var partition: PartitionID
    package var index: LogIndex
}

/// The scheduler's response to a command or a read.
package enum SchedulerResponse: Sendable {
    case command(token: UInt64, CommandOutcome)
    /// The state store is as current as the read requires. The index is `nil` if that could not be
    /// established.
    case read(token: UInt64, LogIndex?)
}

extension SchedulerOutput {
    /// The scheduler's own tokens are exempt, because it repeats their requests.
    var respondsOncePerToken: Bool {
        let tokens = responses.map {
            switch $0 {
            case .command(let token, _), .read(let token, _): token
            }
        }.filter { !ResponseTokens.isSchedulerToken($0) }
        return Set(tokens).count == tokens.count
    }
}

/// The changes that a replica applied in one iteration.
package struct AppliedChanges: Sendable {
    package var partition: PartitionID
    package var applied: LogIndex
    package var changes: [Change]
}

/// One batch for the log database, with the writes of all partitions in one iteration.
package struct LogBatch: Sendable {
    package var id: UInt64
    package var rows: WriteBatch
    /// Whether the batch contains anything other than commit indexes.
    package var mustSync: Bool
    package var entries: Int
    /// The bytes of `rows` that are chunks of Raft snapshots.
    package var snapshotBytes = 0
    /// The end of the log of each partition in the batch, for the durability watermark.
    package var watermarks: [WatermarkEntry] = []

    package init(
        id: UInt64,
        rows: WriteBatch = WriteBatch(),
        mustSync: Bool = false,
        entries: Int = 0
    ) {
        self.id = id
        self.rows = rows
        self.mustSync = mustSync
        self.entries = entries
    }
}

/// The output of one scheduler iteration. The caller must process it in order: pass `log` to the
/// storage thread, write `state` (without a sync, because the log has the data), then send
/// responses and wake waiters.
package struct SchedulerOutput: Sendable {
    package var log: LogBatch?
    /// Rows that the caller must write before `state`.
    package var snapshotCuts: [SnapshotCut] = []
    package var state: WriteBatch = WriteBatch()
    package var responses: [SchedulerResponse] = []
    package var applied: [AppliedChanges] = []
    /// Raft messages for other nodes, which may be sent immediately. A message that depends on a
    /// batch is output by the iteration that learns that the batch is durable.
    package var messages: [(PartitionID, Message)] = []
    /// Reads that the caller must run, passing each result to the scheduler.
    package var logReads: [LogRead] = []
    /// A task that the caller must run, passing its result to the scheduler.
    package var snapshotTask: SnapshotTask?
    /// The Raft snapshots that the caller must download.
    package var snapshotDemands: [SnapshotDemand] = []
    /// The Raft snapshots that have replaced their partitions' rows. The caller must direct readers
    /// to the new rows before it publishes `applied`.
    package var installed: [LoadedSnapshot] = []
    /// All other messages for other nodes. None of them depends on a disk write.
    package var peerMessages: [(to: NodeID, message: PeerMessage)] = []
    /// The other nodes that hold this node's partitions, or `nil` if they have not changed.
    package var peerNodes: [NodeID]?
    /// The nodes that vote in the control partition, if they have changed.
    package var voterNodes: [NodeID]?
    /// The partitions from which this node is cut off, or `nil` if they have not changed.
    package var unreachablePartitions: Set<PartitionID>?
    /// The partitions whose replica is known to lack committed entries, or `nil` if they have not
    /// changed.
    package var partitionsBehind: Set<PartitionID>?
    /// The timestamps closed since the last iteration. The state store contains every entry that
    /// the partition will ever commit up to that time (`ClosedTimestamp`).
    package var closed: [(PartitionID, HybridTimestamp)] = []
    /// The number of the heartbeat sent in this iteration.
    package var heartbeat: UInt64?
    /// The partitions whose freshness has advanced. The state store contains every write that had
    /// been acknowledged when the heartbeat with this number was sent.
    package var fresh: [(PartitionID, heartbeat: UInt64)] = []
    /// The offset of the majority's time from the local clock (negative if the majority is behind),
    /// while the skew is large enough to give up leadership. It is 0 once the skew has ended.
    package var aheadMilliseconds: Int64?
    /// The replicas that their leaders have added and that the caller must now create.
    package var admitted: [AddReplicaRequest.Replica] = []
    /// An upper bound on the timestamps of this iteration's rows and responses. A caller that shows
    /// them to a client must send at least this timestamp with the client's next command.
    package var clock = HybridTimestamp.zero
    /// The node's durable clock floor.
    package var floor = HybridTimestamp.zero
    /// Typing notifications received from other nodes.
    package var typing: [PeerTyping] = []
    /// Messages from other nodes that were dropped because of their timestamps.
    package var refusedClocks: [RefusedClock] = []
    /// The number of entries applied in this iteration.
    package var appliedEntries = 0
    /// The differences from other replicas that this iteration found.
    package var divergences: [Divergence] = []
    /// Partitions that went out of service.
    package var faults: [PartitionFault] = []
    /// Whether work was deferred so that it can be batched with later work. The caller must send
    /// `pauseOver` soon.
    package var hasDeferredWork = false
    /// Whether work is waiting only for this iteration's rows. The caller must run the scheduler
    /// again once they are written.
    package var needsAnotherIteration = false
    /// The number of ticks after which the next iteration is due, if no input arrives.
    package var ticksToSleep: UInt64 = 1
    /// Whether a replica has proposed an entry in this iteration.
    var hasProposals = false
    /// Messages between partitions that are fully processed, each as its origin and the partition
    /// that applied it.
    var settled: [(Delivery, PartitionID)] = []
    /// Messages between partitions that were not applied and must be resent.
    var refused: [(Delivery, PartitionID)] = []
}
