import Primitives

/// The Raft state machine that implements `RaftNode`.
///
/// It is not generic, so it is compiled once in this module with all types known. It accesses the
/// log through one virtual call.
struct RaftCore {
    let settings: RaftSettings
    var id: ReplicaID { settings.id }

    // MARK: Persistent state, stored through Ready

    var term: Term
    var vote: ReplicaID

    // MARK: Volatile state

    var role = Role.follower
    var leader = ReplicaID.none
    /// The target of the leadership transfer in progress, if any.
    var transferee = ReplicaID.none
    /// Whether `timeoutNow` was sent in this term. The target may campaign at any time afterwards,
    /// so this leader's lease is invalid.
    var hasForfeitedLease = false
    var electionElapsed = 0
    var heartbeatElapsed = 0
    var electionTimeout = 0
    var graceTicks: Int
    /// The remaining ticks during which peers may report that this replica's data was rolled back.
    /// See `RaftSettings.rollbackCheckTicks`.
    var rollbackCheckTicksLeft: Int
    var campaignDelayTicks: Int
    /// The number of ticks since the replica started. Support expiry is measured against it.
    var now: UInt64 = 0
    /// If false, every proposal is rejected. Existing entries are still replicated.
    var acceptsProposals = true
    /// If false, the replica never becomes leader. It still votes, and a leader remains leader.
    var mayBecomeLeader = true
    /// If false, a follower responds to no message of its leader, which then sends no entries.
    var acceptsEntries = true
    /// During a restart of the group, the entry that a candidate's log must cover.
    var restartEntry: EntryID?
    /// No membership change may be proposed before this index is applied.
    var pendingChangeIndex = LogIndex.zero
    /// The payload bytes proposed here and not yet applied. The value may be too low but is never
    /// too high.
    var uncommittedBytes = 0
    var generator: SeededGenerator

    var messages: [Message] = []
    var messagesAfterAppend: [Message] = []
    var ownAfterAppend: [Message] = []
    var readStates: [ReadState] = []
    var droppedReads: [UInt64] = []
    var reads = ReadQueue()
    /// Reads that wait for the first commit of the leader's term.
    var earlyReads: [ReadRequest] = []
    var support: SupportView?
    /// The epoch in which this node supported the leader's node when the leader's last message
    /// arrived.
    var leaderEpoch: UInt64?
    /// Whether the next `Ready` must send entries or the commit index to followers. Used with
    /// `batchesAppends`.
    var hasPendingAppends = false
    /// Whether up-to-date followers have not yet been sent the latest commit index. Used with
    /// `delaysCommits`.
    var hasPendingCommit = false
    /// Whether the delayed commit index must be sent now.
    var isCommitDue = false
    /// Bytes of stored entries that may still be read for followers.
    var catchUpBudget = Int.max
    /// Whether a follower needs stored entries that exceeded `catchUpBudget`.
    var hasPendingCatchUp = false
    /// The read requests to return in the next `Ready`.
    var catchUps: [CatchUp] = []
    /// Whether reads have arrived since the last round of heartbeats.
    var needsReadHeartbeat = false

    var lastSoftState: SoftState
    var lastHardState: HardState
    /// The acknowledgements that `advance()` processes for the outstanding `Ready`. Used without
    /// `asyncWrites`.
    var pendingAdvance: (acknowledgement: AppendAck, apply: ApplyTask?)?

    var tracker: ProgressTracker
    var log: RaftLog

    init(
        settings: RaftSettings,
        hardState: HardState?,
        configuration: VoterConfiguration,
        applied: LogIndex,
        log source: LogSource
    ) throws(RaftError) {
        try settings.validate()
        if let problem = configuration.inconsistency { throw .inconsistentState(problem) }
        self.settings = settings
        generator = SeededGenerator(seed: settings.seed)
        graceTicks = settings.voteGraceTicks
        // A new replica or a sole member has no peer that could detect a rollback. Learners count
        // as peers.
        rollbackCheckTicksLeft =
            configuration.members.contains { $0 != settings.id } ? settings.rollbackCheckTicks : 0
        campaignDelayTicks = settings.campaignDelayTicks
        log = RaftLog(source: source, maxApplyingBytes: settings.maxApplyingBytes)
        let floor = log.committed
        let stored = hardState ?? HardState()
        // The stored commit index can lag after a crash, but applied entries are always committed.
        let committed = max(stored.commit, applied, floor)
        guard committed <= log.lastIndex else {
            throw .inconsistentState(
                "the commit index is \(committed) but the log ends at \(log.lastIndex)"
            )
        }
        guard case .term = log.source.term(at: log.lastIndex) else {
            // Vote requests cannot be evaluated without this term.
            throw .inconsistentState("the term of the last log entry is unknown")
        }
        guard stored.isEmpty || log.lastTerm <= stored.term else {
            throw .inconsistentState(
                "the log has entries of term \(log.lastTerm), newer than the"
                    + " stored term \(stored.term)"
            )
        }
        log.recover(committed: committed, applied: applied)
        term = stored.term
        vote = stored.vote
        tracker = ProgressTracker(
            maxInflightMessages: settings.maxInflightMessages,
            maxInflightBytes: settings.maxInflightBytes
        )
        tracker.install(
            configuration,
            members: ConfigurationChanger.members(
                of: configuration,
                lastIndex: log.lastIndex,
                emptyWindow: tracker.emptyWindow
            )
        )
        lastSoftState = SoftState()
        lastHardState = HardState(term: term, vote: vote, commit: log.committed)
        becomeFollower(term: term, leader: .none)
    }

    // MARK: Derived state

    /// The last entry of the log, durable or not. This and the following getters are `mutating`
    /// only to avoid copying the core.
    var last: EntryID { mutating get { log.last } }
    var hardState: HardState {
        HardState(term: term, vote: vote, commit: log.committed)
    }
    var softState: SoftState { SoftState(leader: leader, role: role) }

    /// Whether this leader has committed an entry of its own term. It then knows the commit index
    /// and may serve reads, and its state machine receives everything that earlier leaders
    /// committed.
    var hasCommittedInTerm: Bool { mutating get { log.knownTerm(at: log.committed) == term } }

    /// Whether this replica may campaign. It must be a voter with no pending snapshot and no
    /// corrupt entries.
    var isPromotable: Bool {
        guard let position = tracker.position(of: id) else { return false }
        return !tracker.members[position].isLearner && !log.hasPendingSnapshot
            && log.faultAt == nil && !log.source.isCorrupt
    }

    // MARK: Role changes

    mutating func reset(term newTerm: Term) {
        if term != newTerm {
            precondition(newTerm > term, "the new term is not greater than the current term")
            term = newTerm
            vote = .none
        }
        leader = .none
        transferee = .none
        hasForfeitedLease = false
        electionElapsed = 0
        heartbeatElapsed = 0
        hasPendingAppends = false
        hasPendingCommit = false
        hasPendingCatchUp = false
        drawElectionTimeout()
        tracker.reset(own: id, last: log.lastIndex)
        pendingChangeIndex = .zero
        uncommittedBytes = 0
        dropReads()
    }

    mutating func becomeFollower(term newTerm: Term, leader newLeader: ReplicaID) {
        reset(term: newTerm)
        role = .follower
        leader = newLeader
        leaderEpoch = support?.epoch(givenTo: newLeader)
    }

    mutating func becomePreCandidate() {
        precondition(role != .leader, "a leader tried to campaign")
        // Keep the term and the vote. They change only after the pre-vote succeeds.
        tracker.votes.reset()
        role = .preCandidate
        leader = .none
    }

    mutating func becomeCandidate() {
        precondition(role != .leader, "a leader tried to campaign")
        reset(term: term.next)
        vote = id
        role = .candidate
    }

    mutating func becomeLeader() {
        precondition(role == .candidate, "a replica that is not a candidate became leader")
        reset(term: term)
        role = .leader
        leader = id
        if let own = tracker.position(of: id) {
            tracker.members[own].becomeReplicate()
            tracker.members[own].isRecentlyActive = true
        }
        // The uncommitted entries may include a membership change. Finding out would require
        // reading them all, whereas waiting until they are applied is always safe.
        pendingChangeIndex = log.lastIndex
        // Committing an empty entry of the new term also commits all earlier entries (Raft paper,
        // section 5.4.2).
        appendOwn([Entry(term: term, index: log.lastIndex.next)])
    }

    private mutating func drawElectionTimeout() {
        let jitter = generator.next() % UInt64(settings.electionTicks)
        electionTimeout = settings.electionTicks + Int(jitter) + campaignDelayTicks
    }

    // MARK: Ticks

    /// Advances the logical clock by one tick.
    mutating func tick() {
        now += 1
        if graceTicks > 0 { graceTicks -= 1 }
        if rollbackCheckTicksLeft > 0 { rollbackCheckTicksLeft -= 1 }
        if role == .leader { tickLeader() } else { tickOther() }
    }

    private mutating func tickOther() {
        if isElectionParked {
            electionElapsed = 0
            return
        }
        electionElapsed += 1
        if isPromotable, electionElapsed >= electionTimeout {
            electionElapsed = 0
            campaign()
        }
    }

    private mutating func tickLeader() {
        heartbeatElapsed += 1
        electionElapsed += 1
        if electionElapsed >= settings.electionTicks {
            electionElapsed = 0
            if settings.checkQuorum { checkQuorum() }
            // Abort a leadership transfer after an election timeout, and accept proposals again.
            transferee = .none
        }
        guard role == .leader, heartbeatElapsed >= settings.heartbeatTicks else { return }
        heartbeatElapsed = 0
        leaveJointIfDue()
        if !isQuiesced { broadcastHeartbeat() }
    }

    private mutating func checkQuorum() {
        if !hasActiveQuorum { becomeFollower(term: term, leader: .none) }
        for position in tracker.members.indices where tracker.members[position].id != id {
            tracker.members[position].isRecentlyActive = false
        }
    }

    mutating func setCampaignDelay(ticks: Int) {
        precondition(ticks >= 0, "the campaign delay is negative")
        campaignDelayTicks = ticks
    }

    // MARK: Sending

    /// Queues a message. A response that implies durability is held until the pending append is
    /// durable.
    mutating func send(_ message: consuming Message) {
        if message.from == .none { message.from = id }
        if !message.kind.isVoteRelated, message.kind != .propose, message.kind != .readIndex {
            message.term = term
        }
        if canSendBeforeAppend(message) {
            precondition(message.to != id, "a message to this replica bypassed the log write")
            messages.append(message)
        } else if message.to == id {
            ownAfterAppend.append(message)
        } else {
            messagesAfterAppend.append(message)
        }
    }

    private func canSendBeforeAppend(_ message: borrowing Message) -> Bool {
        #if PLANTED_BUGS
        if PlantedBug.acknowledgedBeforeSync.isActive, message.kind == .appendResponse {
            return message.to != id
        }
        #endif
        return switch message.kind {
        // Rejections also wait, because they may depend on a vote or entries that are not yet
        // durable.
        case .appendResponse, .voteResponse, .preVoteResponse: false
        default: true
        }
    }
}
