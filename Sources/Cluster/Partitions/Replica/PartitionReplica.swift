package import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
package import Primitives
import Projections
package import Raft

/// One node's copy of one partition: Raft, the log, the leader's decisions and the rows, as one
/// value that is stepped (architecture 2.4). It never waits: what it owes goes out with the turn.
package struct PartitionReplica: Sendable {
    package let id: PartitionID
    package var raft: RaftNode<ReplicaLog>
    package var decider: Decider
    package var folder: RowFolder
    var clock: HybridClock
    /// See `ReplicaMaker.commandObserver`.
    var commandObserver: ReplicaMaker.CommandObserver?
    /// To campaign once everything that is known to be committed is applied.
    private var candidacy = Candidacy.none
    /// The term this replica leads in, as far as it has taken note.
    var leadsIn: Term?
    /// The end of the log when this replica began to lead, or when it lost count of what is under
    /// way: it decides nothing before the rows hold that.
    var leadsFrom: LogIndex?
    /// The rows hold everything up to `leadsFrom`: decisions may rest on them.
    private var decides = false
    /// The outbox was read from the rows since this replica began to lead.
    private(set) var hasOutbox = false
    /// Commands whose entry is under way, by index.
    var pending: [LogIndex: PendingCommand] = [:]
    /// Facts by index, so that the leader need not decode what it just made.
    var madeHere: [LogIndex: (term: Term, facts: [Fact], clock: HybridTimestamp)] = [:]
    /// Commands to decide again once an index is applied, or keys are there.
    var deferred: [DeferredCommand] = []
    /// Commands and messages that came again while the entry with their effect is under way.
    var repeats: [RepeatedCommand] = []
    /// Reads that wait for an index to be applied.
    var reads: [(token: UInt64, index: LogIndex)] = []
    /// Answers that wait (at most a second) for other partitions to fold what this one told them.
    var spreading: [SpreadingAnswer] = []
    var outbox = Outbox()
    package internal(set) var applied: LogIndex
    /// What was committed when a leader was first heard since the start.
    private var toCatchUp = LogIndex.zero
    /// Where its log ended when this node started, if there are other nodes. What lies before it may name them:
    /// until it is applied, the members in force are those of long ago.
    let membersKnownFrom: LogIndex
    /// Other members were applied, and the disk does not know yet that they are for good.
    var hasNewMembers = false
    /// Rows up to here are written: decisions that depend on rows see them.
    var visible: LogIndex
    /// A block of keys was folded and its row is not written yet.
    var keyBlockFolded = false
    /// Keys are not asked for before this tick: they are on their way, or were refused just now.
    var asksForKeysFrom: UInt64 = 0

    var closed = ClosedTimes()
    var freshness = Freshness()
    /// What this node promised to the other members' nodes.
    var supportGiven: [SupportView.Given] = []

    /// Receipts that wait to go into one record.
    var receipts = CollectedReceipts()
    /// When the last record of receipts was proposed.
    var receiptsTick: UInt64?

    struct PendingCommand: Sendable {
        /// Who is to be answered: several where their commands went into one entry.
        var tokens: [UInt64]
        var term: Term
        var answer: CommandAnswer
        var origin: Delivery?
    }

    struct DeferredCommand: Sendable {
        var command: Command
        var token: UInt64?
        /// Nil: until keys arrive.
        var until: LogIndex?
        var sinceTick: UInt64
        var delivery: Delivery?
    }

    struct RepeatedCommand: Sendable {
        var token: UInt64?
        var delivery: Delivery?
        var answer: CommandAnswer
        /// Due once this is applied.
        var after: LogIndex
    }

    struct SpreadingAnswer: Sendable {
        var token: UInt64
        var answer: CommandAnswer
        var index: LogIndex
        var waitingFor: Set<OutboxSlot>
        var sinceTick: UInt64
    }

    package init(
        id: PartitionID,
        raft: consuming RaftNode<ReplicaLog>,
        decider: Decider,
        folder: RowFolder,
        clock: HybridClock,
        applied: LogIndex,
        membersKnownFrom: LogIndex = .zero
    ) {
        self.id = id
        self.raft = raft
        self.decider = decider
        self.folder = folder
        self.clock = clock
        self.applied = applied
        self.membersKnownFrom = membersKnownFrom
        visible = applied
    }

    /// Leads, and its rows hold everything that was there before it led. What is applied but not
    /// written yet is not enough: nothing in memory stands for it.
    package var isReady: Bool { raft.isLeader && raft.term == leadsIn && decides }

    /// Whether it answers reads and commands as soon as they come, or knows who does.
    var isServing: Bool {
        get throws {
            // Without the server's own keys a node does nothing.
            if id == .keys, try !opensServerKeys { return false }
            if raft.isLeader { return isReady }
            let goal = toCatchUp > .zero ? toCatchUp : raft.commitIndex
            // A newcomer knows nothing before its first record.
            return raft.leader != .none && visible > .zero && visible >= goal
        }
    }

    /// Of the key partition: whether the server's own keys are there and open. After an absence
    /// this node may have to be given the ring first; alone, nobody could, and a start says so.
    private var opensServerKeys: Bool {
        get throws {
            if decider.opensServerKeys { return true }
            return try raft.configuration.members == [raft.id] && decider.hasServerKeys()
        }
    }

    /// How far it is behind shows in the first append: each tells what its sender has committed.
    mutating func noteLead(_ message: Message) {
        if toCatchUp == .zero, message.kind == .append { toCatchUp = message.commit }
    }

    enum Candidacy { case none, wanted, wantedIfAlone }

    mutating func campaign(_ candidacy: Candidacy) {
        self.candidacy = candidacy
        campaignIfDue()
    }

    /// Before the last change of members is applied, a campaign would count with the wrong ones.
    mutating func campaignIfDue() {
        guard candidacy != .none, raft.isVouched, raft.appliedIndex == raft.commitIndex
        else { return }
        if candidacy == .wanted || raft.configuration.allVoters == [raft.id] { raft.campaign() }
        candidacy = .none
    }

    /// Whether it could decide once this turn's rows are written.
    var waitsForRows: Bool {
        guard !decides, raft.isLeader, let leadsFrom else { return false }
        return applied >= leadsFrom
    }

    /// The last turn's rows are written: the overlay that stood for them may go.
    /// Returns whether keys came with them.
    mutating func becomeVisible() throws -> Bool {
        visible = applied
        folder.written()
        decider.applied(upTo: visible)
        try decideIfVisible()
        if keyBlockFolded {
            keyBlockFolded = false
            asksForKeysFrom = 0
            try decider.keyBlockArrived()
            return true
        }
        return false
    }

    /// A new term: everything that is in the log by now comes first.
    mutating func beginLeading() throws {
        leadsFrom = raft.last.index
        decides = false
        hasOutbox = false
        outbox = Outbox()
        try decideIfVisible()
    }

    /// A decision was not recorded, so memory is ahead of the log. The rows lag behind what is
    /// under way: nothing more is decided until they hold it.
    mutating func loseCount() throws {
        guard raft.isLeader else { return }
        leadsFrom = raft.last.index
        decides = false
        try decideIfVisible()
    }

    mutating func stopLeading() {
        leadsFrom = nil
        decides = false
        hasOutbox = false
        outbox = Outbox()
        decider.reset()
    }

    private mutating func decideIfVisible() throws {
        guard !decides, raft.isLeader, let leadsFrom, visible >= leadsFrom else { return }
        decider.reset()
        if !hasOutbox {
            // Messages that other partitions may not have folded yet. Those folded from here on
            // come with the entries that add them.
            outbox = Outbox()
            try decider.rows.outbox { target, sequence, message in
                outbox.add(target, sequence, message)
                return true
            }
            hasOutbox = true
        }
        decides = true
    }
}
