package import Homeserver
import KeyValue
import MatrixModel
import MessageLog
package import Primitives
import Projections
package import Raft

/// One node's copy of one partition: its Raft node, log, decider and projector, as a single state
/// machine. It never blocks; its output is returned by the scheduler iteration.
package struct PartitionReplica: Sendable {
    package let id: PartitionID
    package var raft: RaftNode<ReplicaLog>
    package var decider: Decider
    package var projector: Projector
    var clock: HybridClock
    /// The release of this node, which limits the entries that the replica can apply.
    var release = Release.current
    /// The scheduler's `featureLevel`, which limits the facts that the replica may propose.
    var featureLevel = FeatureLevel.lowest
    /// See `ReplicaFactory.commandObserver`.
    var commandObserver: ReplicaFactory.CommandObserver?
    /// Whether to campaign once all entries known to be committed are applied.
    private var candidacy = Candidacy.none
    /// The term in which this replica leads, as of the last role change that it processed.
    var leaderTerm: Term?
    /// The last log index when this replica became leader or last discarded its speculative state.
    /// It decides nothing until the state store contains that index.
    var leaderBarrier: LogIndex?
    /// Whether the state store contains everything up to `leaderBarrier`, so that decisions can
    /// rely on it.
    private var decides = false
    /// Whether the outbox has been loaded from the state store since this replica became leader.
    private(set) var hasOutbox = false
    /// The commands whose entries are in flight, by index.
    var pending: [LogIndex: PendingCommand] = [:]
    /// The facts of locally proposed entries by index, so that the leader need not decode its own
    /// entries.
    var locallyProposed: [LogIndex: (term: Term, facts: [Fact], clock: HybridTimestamp)] = [:]
    /// The commands to retry once an index is applied or keys arrive.
    var deferred: [DeferredCommand] = []
    /// Duplicate commands and messages whose original entry is still in flight.
    var repeats: [RepeatedCommand] = []
    /// Reads that wait for an index to be applied.
    var reads: [(token: UInt64, index: LogIndex)] = []
    /// The results that wait, for at most a second, for other partitions to apply this partition's
    /// messages.
    var propagating: [PropagatingResult] = []
    var outbox: Outbox
    var uploadFence = UploadFence()
    /// The timers of delayed events, or nil until this replica has loaded them as leader.
    var delayTimers: DelayTimers?
    /// The tokens of the restarts of delayed events that wait for a read barrier.
    var unconfirmedRestarts: Set<UInt64> = []
    package internal(set) var applied: LogIndex
    /// The commit index at the first contact with a leader since startup.
    var catchUpTarget = LogIndex.zero
    /// The last log index at startup, if the node has peers. Earlier entries may add those peers,
    /// so the membership may be stale until this index is applied.
    let membersKnownFrom: LogIndex
    /// Whether the commit index must be persisted without waiting for the next append. After a
    /// membership change, a restart may find no quorum that confirms the index.
    var mustStoreCommit = false
    /// The tick at which a leader first contradicted a committed entry.
    var contradictedSince: UInt64?
    /// The commit index that `storeCommit` last added to a log batch.
    var lastStoredCommit = LogIndex.zero
    /// The commit index when the replica was opened, which covers what it has served before.
    private let commitAtOpening: LogIndex
    /// The index up to which rows are written and therefore visible to decisions.
    var visible: LogIndex
    /// Whether a block of keys has been applied but its row has not been written yet.
    var keyBlockApplied = false
    /// The earliest tick at which to request keys. Until then, a request is in flight or has just
    /// been rejected.
    var nextKeyRequestTick: UInt64 = 0
    /// Whether this leader must check its supply of keys again at the next tick.
    var mayLackKeys = false

    var installation: Installation?
    /// Whether a Raft snapshot was being downloaded when nodes were fenced.
    var mayLoadAbandonedSnapshot = false
    var restart: PendingRestart?
    /// Whether an unfinished recovery of a region restarts this partition.
    var isRecovering = false
    var closed = ClosedTimestampState()
    var freshness = Freshness()
    var snapshotting = SnapshotTaking()
    var comparison = RowComparison()
    var discarding = Discarding()
    /// The layout of the rows, or nil if this replica takes no Raft snapshots.
    var snapshotLayout: RowLayout?
    /// The last log index when the replica was opened.
    let lastIndexAtOpening: LogIndex
    /// The support that this node has granted to the nodes of the other members.
    var supportGiven: [SupportView.Given] = []

    /// The commands that wait to share a commit, in arrival order.
    var held: [(command: Command, token: UInt64?)] = []
    /// The receipts that wait to be merged into one entry.
    var receipts = CollectedReceipts()
    /// The tick at which the last receipts entry was proposed.
    var receiptsTick: UInt64?

    struct PendingCommand: Sendable {
        /// The tokens to respond to. There are several if multiple commands were merged into one
        /// entry.
        var tokens: [UInt64]
        var term: Term
        var result: CommandResult
        var origin: Delivery?
        var account: ByteString?
    }

    struct DeferredCommand: Sendable {
        var command: Command
        var token: UInt64?
        /// The index to wait for, or `nil` to wait for keys.
        var until: LogIndex?
        var sinceTick: UInt64
        var delivery: Delivery?
    }

    struct RepeatedCommand: Sendable {
        var token: UInt64?
        var delivery: Delivery?
        var result: CommandResult
        /// The index that must be applied before responding.
        var after: LogIndex
    }

    struct PropagatingResult: Sendable {
        var token: UInt64
        var result: CommandResult
        var index: LogIndex
        var waitingFor: Set<OutboxSlot>
        var sinceTick: UInt64
    }

    package init(
        id: PartitionID,
        raft: consuming RaftNode<ReplicaLog>,
        decider: Decider,
        projector: Projector,
        clock: HybridClock,
        applied: LogIndex,
        membersKnownFrom: LogIndex = .zero
    ) {
        self.id = id
        lastIndexAtOpening = raft.last.index
        commitAtOpening = raft.commitIndex
        self.raft = raft
        self.decider = decider
        outbox = Outbox(of: id, decider.map)
        self.projector = projector
        self.clock = clock
        self.applied = applied
        self.membersKnownFrom = membersKnownFrom
        visible = applied
    }

    /// Whether this replica leads and its state store contains everything from before its term.
    /// Entries that are applied but not yet written are insufficient, because no in-memory overlay
    /// represents them.
    package var isReady: Bool {
        raft.isLeader && raft.term == leaderTerm && decides && restart == nil
    }

    /// Whether the replica can serve reads and commands immediately, either itself or through a
    /// known leader.
    var isServing: Bool {
        get throws {
            // A node cannot operate without the server keys.
            if id == .keys, try !opensServerKeys { return false }
            if raft.isLeader { return isReady }
            // A new leader can report a lower commit index than its predecessor did.
            let goal =
                catchUpTarget > .zero ? max(catchUpTarget, commitAtOpening) : raft.commitIndex
            // A joining replica has no state before its first entry.
            return raft.leader != .none && visible > .zero && visible >= goal
        }
    }

    /// For the key partition, whether the server keys exist and can be decrypted. After downtime,
    /// the node may first need the key ring from a peer. A single node has no such peer, so its
    /// startup reports the error instead.
    private var opensServerKeys: Bool {
        get throws {
            if decider.canDecryptServerKeys { return true }
            return try raft.configuration.members == [raft.id] && decider.hasServerKeys()
        }
    }

    /// Takes the catch-up target from the first append message, which carries the leader's commit
    /// index.
    mutating func noteLead(_ message: Message) {
        if message.kind == .append { noteCatchUpTarget(message.commit) }
    }

    mutating func noteCatchUpTarget(_ committed: LogIndex) {
        if catchUpTarget == .zero { catchUpTarget = committed }
    }

    enum Candidacy { case none, wanted, wantedIfAlone }

    mutating func campaign(_ candidacy: Candidacy) {
        self.candidacy = candidacy
        campaignIfDue()
    }

    /// Starts a requested campaign once all committed entries are applied. Before the last
    /// membership change is applied, a campaign would count the wrong voters.
    mutating func campaignIfDue() {
        guard candidacy != .none, raft.hasPassedRollbackCheck, raft.appliedIndex == raft.commitIndex
        else { return }
        if candidacy == .wanted || raft.configuration.allVoters == [raft.id] { raft.campaign() }
        candidacy = .none
    }

    /// Whether the replica can start deciding once this iteration's rows are written.
    var waitsForRows: Bool {
        guard !decides, raft.isLeader, let leaderBarrier else { return false }
        return applied >= leaderBarrier
    }

    /// Records that the last iteration's rows are written, and drops the overlay that represented
    /// them. Returns whether the rows included keys.
    mutating func becomeVisible() throws -> Bool {
        visible = applied
        projector.written()
        decider.applied(upTo: visible)
        try decideIfVisible()
        if keyBlockApplied {
            keyBlockApplied = false
            nextKeyRequestTick = 0
            try decider.keyBlockArrived()
            return true
        }
        return false
    }

    /// Begins a term as leader. All existing entries must be applied before the first decision.
    mutating func beginLeading() throws {
        leaderBarrier = raft.last.index
        decides = false
        hasOutbox = false
        outbox = Outbox(of: id, decider.map)
        try decideIfVisible()
    }

    /// Recovers from a decision that was not appended, which leaves the in-memory state ahead of
    /// the log. The state store lags behind the entries in flight, so no decisions are made until
    /// it contains them.
    mutating func discardSpeculativeState() throws {
        guard raft.isLeader else { return }
        leaderBarrier = raft.last.index
        decides = false
        try decideIfVisible()
    }

    mutating func stopLeading() {
        leaderBarrier = nil
        decides = false
        hasOutbox = false
        outbox = Outbox(of: id, decider.map)
        delayTimers = nil
        decider.reset()
    }

    private mutating func decideIfVisible() throws {
        guard !decides, raft.isLeader, let leaderBarrier, visible >= leaderBarrier else { return }
        decider.reset()
        if !hasOutbox { try loadOutbox() }
        decides = true
    }

    /// Loads the messages that other partitions may not have applied yet. Later messages are added
    /// as their entries are applied.
    mutating func loadOutbox() throws {
        outbox = Outbox(of: id, decider.map)
        // A held acknowledgement would delete the rows of messages that are now sent again.
        held.removeAll { if case .acknowledgeOutbox = $0.command.action { true } else { false } }
        // Entries in flight are about to delete the rows up to these numbers.
        var deleted: [UInt16: UInt64] = [:]
        for case .outboxAcknowledged(let fact) in locallyProposed.values.flatMap(\.facts) {
            deleted[fact.target] = max(deleted[fact.target] ?? 0, fact.upTo)
        }
        try decider.rows.outbox { target, sequence, message in
            guard sequence > deleted[target.raw] ?? 0 else { return true }
            outbox.add(
                OutboxSlot(target: target, sequence: sequence),
                message,
                of: nil,
                isInherited: true
            )
            return true
        }
        hasOutbox = true
    }
}
