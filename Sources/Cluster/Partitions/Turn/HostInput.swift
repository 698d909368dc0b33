package import Homeserver
package import KeyValue
package import MatrixModel
package import MessageLog
package import Primitives
package import Raft

/// What a host is told.
package enum HostInput: Sendable {
    /// A command for a partition; the answer comes back under `token`. What it records comes after
    /// `after`: the clock of whoever sends it, who may have seen all that was recorded up to there.
    case command(PartitionID, Command, after: HybridTimestamp = .zero, token: UInt64)
    /// Receipts of one room, answered as a command is. They are wishes, not commands: a partition's
    /// leader collects them, and only the furthest of each reader is recorded.
    case receipts(PartitionID, ReceiptsSet, after: HybridTimestamp = .zero, token: UInt64)
    /// From another replica of the partition.
    case message(PartitionID, Message)
    /// Replicas of another node ask to be taken in.
    case newcomers(Newcomers)
    /// Another node's copy of some records is damaged.
    case recordsWanted(RecordsWanted)
    case recordCopies(RecordCopies)
    /// Another node's process has ended: it counts as down until the next one says what it has.
    case ended(NodeID)
    /// Somebody read the log, and could not read these records of what is applied.
    case damaged(PartitionID, [LogIndex])
    /// From another node, for a partition that leads here.
    case request(PeerRequest)
    /// What became of something that a leader on another node was asked.
    case outcome(PeerOutcome)
    /// Somebody types in a room of this partition, as their client tells this node: the others hear of it.
    case typing(PartitionID, PeerTyping)
    /// The same, as another node tells.
    case heardTyping(PeerTyping)
    /// A linearizable read wants to know when the rows here hold all that is committed by now in
    /// these partitions (ReadIndex). Without an answer for long, it is told that nobody can say.
    case read([PartitionID], token: UInt64)
    /// Answered (as a read at index 0) once this replica leads all of these partitions and has
    /// applied what they had.
    case awaitReady([PartitionID], token: UInt64)
    /// The storage thread has this batch, and every one before it, on disk.
    case logSynced(batch: UInt64)
    /// What came of a `LogRead`.
    case logRead(PartitionID, CatchUp, NextEntries?)
    /// What nodes promised each other has changed.
    case support(NodeSupport, now: MonotonicTime)
    /// What another node says of its replicas.
    case pulse(Pulse)
    /// Whether this host's replicas take anything on from now. Off, their cores refuse every
    /// proposal: commands are answered `unavailable`, reads go on.
    case acceptProposals(Bool)
    /// What the node's disk has room for from now on. Whether a command still is taken on is asked where it
    /// is decided.
    case space(StorageSpace)
    /// What was put off has waited long enough.
    case pauseOver
    /// Raft's unit of time has passed.
    case tick
    /// Removes a partition's records up to and including an index, once its rows and what stays of
    /// its log say the same. Answered (as a read at that index) when that is on disk.
    case trimLog(PartitionID, through: LogIndex, token: UInt64)
    /// Commands that waited for keys may go on.
    case keysChanged([UInt64])
}

/// Numbers under which answers come back. No other start of this node gives them out: the answer to
/// a read may reach a follower that was restarted since, where it must not satisfy another read.
package struct AnswerTokens: Sendable {
    private static let hosts: UInt64 = 1 << 63

    private var next: UInt64

    /// - Parameter incarnation: The node's, raised at every start.
    package init(incarnation: UInt64) { next = incarnation << 40 }

    /// Other ones, for what a host itself asks and is asked.
    package var ofHost: AnswerTokens {
        var tokens = self
        tokens.next |= Self.hosts
        return tokens
    }

    static func isHosts(_ token: UInt64) -> Bool { token >= hosts }

    package mutating func take() -> UInt64 {
        defer { next += 1 }
        return next
    }
}

/// What became of a command, for whoever sent it.
package enum CommandOutcome: Hashable, Sendable {
    /// Applied at this index of its partition.
    case answered(CommandAnswer, LogIndex)
    case rejected(MatrixError)
    /// Nothing happened; try again. The text says why, in words for a log.
    case unavailable(String)
    /// It may have happened: ask again under the same command ID.
    case outcomeUnknown
}

/// One replica, for operators.
package struct PartitionPicture: Sendable {
    package var partition: PartitionID
    package var term: Term
    /// The last that is known.
    package var leader: ReplicaID
    /// It is led here, or by a node that hears this one and is heard.
    package var hasLeader: Bool
    package var isLeader: Bool
    package var last: LogIndex
    package var committed: LogIndex
    package var applied: LogIndex
}

/// A start met a damaged record that its rows must still be folded from: it cannot get past it.
package struct UnfoldableRecord: Error, Sendable {
    package var partition: PartitionID
    package var index: LogIndex
}

/// A change of membership that this release cannot read. Others may have put it in force: to go on
/// without it would mean to count with another quorum than they do.
package struct UnreadableChange: Error, Sendable {
    package var partition: PartitionID
    package var index: LogIndex
    package var reason: DecodeError
}

package enum HostAnswer: Sendable {
    case command(token: UInt64, CommandOutcome)
    /// Applied at least as far as the read needs; `nil` when nobody can tell.
    case read(token: UInt64, LogIndex?)
}

/// What a replica applied in one turn.
package struct AppliedChanges: Sendable {
    package var partition: PartitionID
    package var applied: LogIndex
    package var changes: [Change]
}

/// One batch for the log database: everything all partitions owe the disk in a turn.
package struct LogBatch: Sendable {
    package var id: UInt64
    package var rows: WriteBatch
    /// Whether anything but commit indexes is in it.
    package var mustSync: Bool
    package var entries: Int
    /// Where each partition that has rows in it ends: for the mark.
    package var marks: [MarkEntry] = []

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

/// Everything a turn owes the world, in the order it must be done: `log` goes to the storage
/// thread, `state` is written (no sync: the log has it), then answers leave and waiters wake.
package struct HostOutput: Sendable {
    package var log: LogBatch?
    package var state: WriteBatch = WriteBatch()
    package var answers: [HostAnswer] = []
    package var applied: [AppliedChanges] = []
    /// For other nodes: may leave at once. What rests on a batch comes out of the turn that is
    /// told that the batch is durable.
    package var messages: [(PartitionID, Message)] = []
    /// Each is to be run, and the host told what it returns.
    package var logReads: [LogRead] = []
    /// All else that is for other nodes: none of it rests on a disk.
    package var peerMessages: [(to: NodeID, message: PeerMessage)] = []
    /// The nodes that this host's partitions live on beside this one, when that changed.
    package var peerNodes: [NodeID]?
    /// Times that were closed since the last turn: this node's rows hold all that a partition will ever
    /// record up to there (`ClosedTime`).
    package var closed: [(PartitionID, HybridTimestamp)] = []
    /// The number of the pulse that leaves with this turn.
    package var pulse: UInt64?
    /// How fresh this node's rows are, where that is news: they hold all that had been answered of a
    /// partition when the pulse of this number left.
    package var fresh: [(PartitionID, pulse: UInt64)] = []
    /// How far most other nodes' time is ahead of this one's (below zero: behind), where that is so much
    /// that it gives up leading; 0 once it is that no more.
    package var aheadMilliseconds: Int64?
    /// Replicas that their partitions' leaders have taken in, to be made now.
    package var called: [Newcomers.Replica] = []
    /// Neither rows nor answers of this turn speak of anything recorded later: whoever shows them
    /// to a client sends at least this clock with that client's next command.
    package var clock = HybridTimestamp.zero
    /// The node's clock floor, as it is on disk.
    package var floor = HybridTimestamp.zero
    /// Who types, as other nodes have told.
    package var typing: [PeerTyping] = []
    /// Messages of other nodes that were dropped for their clocks.
    package var refusedClocks: [RefusedClock] = []
    /// Entries applied in this turn.
    package var appliedEntries = 0
    /// Partitions that went out of service.
    package var faults: [PartitionFault] = []
    /// Something was put off, so that it can go with what comes next: `pauseOver` is due soon.
    package var putsOff = false
    /// Something waits for this turn's rows only: run again once they are written.
    package var wantsTurn = false
    /// Messages between partitions that need no more work, as (where from, where folded).
    var settled: [(Delivery, PartitionID)] = []
    /// Messages between partitions that were not folded, and come again.
    var refused: [(Delivery, PartitionID)] = []
}
