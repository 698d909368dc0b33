package import Primitives

/// Copy-on-write storage for a `RaftCore`. It keeps a replica one pointer wide, because replicas
/// are read and stepped inside arrays and other values, and copying two dozen references costs more
/// than most steps.
private final class RaftStorage {
    var core: RaftCore

    init(_ core: RaftCore) { self.core = core }

    // These are read after every step. Evaluating them here avoids copying the core.
    var hasReady: Bool { core.hasReady }
    var isQuiesced: Bool { core.isQuiesced }
    var hasCommittedInTerm: Bool { core.hasCommittedInTerm }
    var last: EntryID { core.last }
    var hardState: HardState { core.hardState }
    func status() -> RaftStatus { core.status() }
}

/// One replica of a Raft group, as a deterministic state machine with value semantics.
///
/// It only reads its log, through `Log`. It uses no clock, writes to no disk or network, and takes
/// randomness from a seeded generator. The caller provides input through `tick`, `step`, `propose`
/// and similar methods, takes a `Ready` whenever `hasReady` is true, and reports completed work
/// with `appended` and `applied`.
///
/// This file contains the complete interface of a replica. `RaftCore` implements it.
package struct RaftNode<Log: LogReader> {
    /// The core, which is copied on write if another copy of this value shares it.
    private var storage: RaftStorage

    private var core: RaftCore {
        _read { yield storage.core }
        _modify {
            if !isKnownUniquelyReferenced(&storage) { storage = RaftStorage(storage.core) }
            yield &storage.core
        }
    }

    /// Starts a replica from its stored state.
    ///
    /// - Parameter hardState: The last stored hard state, or nil if none was ever stored.
    /// - Parameter configuration: The members as of `applied`. It is empty for a joining replica
    ///   that starts with an empty log, if the first entry lists the members. Changes in the log
    ///   are applied to it, so a wrong value leads to a wrong quorum.
    /// - Parameter applied: The last index in the state machine. Later entries are handed out to be
    ///   applied again.
    package init(
        settings: RaftSettings,
        hardState: HardState?,
        configuration: VoterConfiguration,
        applied: LogIndex,
        log: Log
    ) throws(RaftError) {
        storage = RaftStorage(
            try RaftCore(
                settings: settings,
                hardState: hardState,
                configuration: configuration,
                applied: applied,
                log: LogBox(log)
            )
        )
    }

    /// Returns a replica in the same state that uses `log`. A plain copy would share whatever `Log`
    /// refers to.
    package func clone(log: Log) -> RaftNode {
        var copy = self
        copy.core.log.source = LogBox(log)
        return copy
    }

    private var box: LogBox<Log> {
        unsafeDowncast(storage.core.log.source, to: LogBox<Log>.self)
    }

    /// The stored log, for the caller's own use. It is modified in place, so a log with value
    /// semantics is written through this property.
    package var reader: Log {
        get { box.log }
        _modify {
            if !isKnownUniquelyReferenced(&core.log.source) { core.log.source = LogBox(box.log) }
            yield &box.log
        }
    }
}

// This is safe because storage shared between copies is never mutated. See `core` and `reader`.
extension RaftNode: @unchecked Sendable where Log: Sendable {}

// MARK: - State

extension RaftNode {
    package var settings: RaftSettings { core.settings }
    package var id: ReplicaID { core.settings.id }
    package var term: Term { core.term }
    package var vote: ReplicaID { core.vote }
    package var role: Role { core.role }
    package var isLeader: Bool { core.role == .leader }
    /// On a leader, whether a quorum is known to still follow it. A partitioned leader otherwise
    /// learns late that it was replaced.
    package var isStillFollowed: Bool { core.isStillFollowed }
    package var leader: ReplicaID { core.leader }
    /// The target of the leadership transfer in progress, if any.
    package var transferee: ReplicaID { core.transferee }
    package var configuration: VoterConfiguration { core.tracker.configuration }
    /// On a leader, whether its log may contain a membership change that it has not applied yet.
    package var isChangePending: Bool { core.isChangePending }
    package var commitIndex: LogIndex { core.log.committed }
    package var appliedIndex: LogIndex { core.log.applied }
    /// Whether peers have confirmed that this replica's data was not rolled back, or the wait for
    /// them has ended.
    package var hasPassedRollbackCheck: Bool { core.rollbackCheckTicksLeft == 0 }
    /// The index of an unreadable entry that is due to be applied. Applying stops at this index.
    package var faultAt: LogIndex? { core.log.faultAt }
    /// The index of an unreadable entry that a follower needs. The follower waits until the entry
    /// is repaired.
    package var missedAt: LogIndex? { core.log.missedAt }
    /// The last entry of the log, durable or not.
    package var last: EntryID { storage.last }
    package var hardState: HardState { storage.hardState }
    /// Whether this leader has committed an entry of its own term. It then knows the commit index
    /// and may serve reads, and its state machine receives everything that earlier leaders
    /// committed.
    package var hasCommittedInTerm: Bool { storage.hasCommittedInTerm }
    /// Whether this leader is quiesced: every member has confirmed that all entries are committed,
    /// and its node is known to be live. A quiesced leader sends no heartbeats but still counts
    /// ticks.
    package var isQuiesced: Bool { storage.isQuiesced }
    package func status() -> RaftStatus { storage.status() }
    /// Returns the first few megabytes of the entries after `index`, or none if they are unreadable.
    package func entries(after index: LogIndex) -> [Entry] { core.entries(after: index) }
    /// Returns whether the log contains this entry, durable or not.
    package func contains(_ entry: EntryID) -> Bool { core.log.matches(entry) }
}

// MARK: - Input

extension RaftNode {
    /// Advances the logical clock by one tick.
    package mutating func tick() { core.tick() }

    /// Processes a message from another replica.
    package mutating func step(_ message: Message) throws(StepError) { try core.step(message) }

    /// Appends commands to the leader's log.
    ///
    /// - Returns: Their term and first index. The entries are not yet durable or committed.
    package mutating func propose(_ payloads: [[UInt8]]) throws(ProposeError) -> Assigned {
        try core.propose(payloads)
    }

    /// Whether proposals are accepted. If false, they fail with `ProposeError.paused`, but existing
    /// entries are still replicated and committed, and reads are served.
    package var acceptsProposals: Bool {
        get { core.acceptsProposals }
        set { core.acceptsProposals = newValue }
    }

    /// Whether the replica may campaign. If false, it also declines a leadership transfer and the
    /// result of a campaign that it began earlier. It still votes, and a leader remains leader.
    package var mayBecomeLeader: Bool {
        get { core.mayBecomeLeader }
        set { core.mayBecomeLeader = newValue }
    }

    /// Whether a follower stores new entries. If false, it still votes and knows its leader, and
    /// it later catches up like any lagging replica.
    package var acceptsEntries: Bool {
        get { core.acceptsEntries }
        set { core.acceptsEntries = newValue }
    }

    /// The last index that may be handed out to be applied, or nil to apply all committed entries.
    package var applyLimit: LogIndex? {
        get { core.log.applyLimit }
        set { core.log.applyLimit = newValue }
    }

    /// Appends a membership change to the leader's log. If `command` is given, it is appended
    /// atomically, directly before the change.
    ///
    /// - Returns: The term and index of the first appended entry.
    @discardableResult
    package mutating func propose(
        _ change: ConfigurationChange,
        behind command: [UInt8]? = nil
    ) throws(ProposeError) -> Assigned {
        try core.propose(change, behind: command)
    }

    /// Forwards a proposal to the leader. The outcome is not reported. Requires
    /// `forwardsToLeader`.
    package mutating func forward(_ entry: Entry) throws(ProposeError) { try core.forward(entry) }

    /// Activates a membership change. Call this in log order, when its entry is applied.
    ///
    /// - Throws: `ChangeError` if the change is invalid for the current configuration. The entry
    ///   then has no effect on any replica.
    @discardableResult
    package mutating func applyConfigurationChange(
        _ change: ConfigurationChange
    ) throws(ChangeError) -> VoterConfiguration { try core.applyConfigurationChange(change) }

    /// Activates a configuration from an entry of kind `members` or from
    /// `VoterConfiguration.applying`. Call this in log order, when the entry is applied.
    /// It ends a restart.
    package mutating func adopt(_ configuration: VoterConfiguration) {
        core.setRestart(chosen: nil, members: configuration)
    }

    /// Begins the restart of a group that has lost its quorum. Until `adopt` is called, elections
    /// and commits need all `survivors`, and only a replica whose log covers `chosen` campaigns.
    ///
    /// No survivor may exchange messages with any other member again.
    package mutating func beginRestart(among survivors: [ReplicaID], from chosen: EntryID) {
        core.setRestart(chosen: chosen, members: VoterConfiguration(voters: survivors))
    }

    /// Appends the entry of kind `members` that ends a restart. The replica must lead the restart.
    package mutating func proposeRestart(_ payload: [UInt8]) { core.proposeRestart(payload) }

    /// Makes the replica a follower without a leader, in its current term.
    package mutating func stepDown() { core.becomeFollower(term: term, leader: .none) }

    /// Requests a read index. The token comes back in `Ready.readStates`, or in
    /// `Ready.droppedReads` if there will be no result. A follower's request to the leader, or the
    /// response, can be lost, so callers need their own timeout.
    package mutating func readIndex(token: UInt64) { core.readIndex(token: token) }

    /// Cancels all pending reads before this replica is discarded, and returns their tokens.
    package mutating func abandonReads() -> [UInt64] { core.abandonReads() }

    /// Starts a campaign, as an election timeout does. Does nothing on a leader or on a replica
    /// that may not campaign.
    package mutating func campaign() { core.campaign() }

    /// Transfers leadership to a voter (Raft thesis, section 3.10). Proposals are rejected until
    /// the transfer completes or an election timeout passes. A follower forwards the request to the
    /// leader.
    package mutating func transferLeadership(to target: ReplicaID) {
        core.transferLeadership(to: target)
    }

    /// Makes a follower forget a leader that the caller knows to be down, so that the follower can
    /// vote immediately. Not allowed with lease reads, which rely on followers remembering the
    /// leader.
    ///
    /// - Returns: Whether the operation was allowed.
    @discardableResult
    package mutating func forgetLeader() -> Bool { core.forgetLeader() }

    /// Handles an event about a peer that was observed outside the Raft protocol.
    package mutating func report(_ event: PeerEvent) { core.report(event) }

    /// Updates the replica's view of store liveness. Requires `usesStoreLiveness`.
    ///
    /// The election timer is suspended while this node supports the leader's node. After support is
    /// withdrawn, only the random part of the timeout remains. A replica needs support from a
    /// quorum to campaign, to pass the quorum check and to serve lease reads.
    package mutating func support(_ view: SupportView) { core.support(view) }

    /// Makes a quiesced leader resume heartbeats, after a coalesced heartbeat showed that a replica
    /// is behind.
    package mutating func wake() { core.wake() }

    /// Handles the leader's report that it has stepped down in this term. Only the random part of
    /// the election timeout then remains.
    package mutating func leaderResigned() { core.leaderResigned() }

    /// Sets the delay that is added to future election timeouts, so that this replica campaigns
    /// later or sooner than others.
    package mutating func setCampaignDelay(ticks: Int) { core.setCampaignDelay(ticks: ticks) }

    /// Overrides the current election timeout until the next role change. For tests.
    package mutating func setElectionTimeout(ticks: Int) { core.electionTimeout = ticks }
}

// MARK: - Output and completion

extension RaftNode {
    /// Whether `takeReady()` would return anything.
    package var hasReady: Bool { storage.hasReady }

    /// Sets how many bytes of stored entries may be read for lagging followers. The last message
    /// may exceed the budget.
    ///
    /// These reads delay all replicas on the same thread. Use this with `batchesAppends`. Until it
    /// is called, there is no limit.
    package mutating func allowCatchUp(bytes: Int) { core.allowCatchUp(bytes: bytes) }

    /// Whether a follower is waiting for `allowCatchUp`.
    package var hasPendingCatchUp: Bool { core.hasPendingCatchUp }

    /// Sends the entries that were read for a follower, unless the request has become stale.
    package mutating func send(_ found: NextEntries?, for catchUp: CatchUp) {
        core.send(found, for: catchUp)
    }

    /// Whether followers will receive the commit index only after `flushCommit()` or with the next
    /// append. See `delaysCommits`.
    package var hasPendingCommit: Bool { core.hasPendingCommit }

    /// Makes the next `Ready` send the commit index to followers, even if there are no entries to
    /// send.
    package mutating func flushCommit() { core.flushCommit() }

    /// Returns all output that is pending since the last call. The caller must process all of it.
    package mutating func takeReady() -> Ready { core.takeReady() }

    /// Reports that an append task and all earlier tasks are durable.
    package mutating func appended(_ acknowledgement: AppendAck) { core.appended(acknowledgement) }

    /// Reports that the entries up to `index` were applied. `bytes` is their payload size, as given
    /// by the tasks. Tasks may be reported individually, together or in part.
    package mutating func applied(upTo index: LogIndex, bytes: Int) {
        core.applied(upTo: index, bytes: bytes)
    }

    /// In synchronous mode, reports that the last `Ready` was fully processed.
    package mutating func advance() { core.advance() }

    /// Stops applying entries until `repaired()` is called, because the entry at `index` is
    /// corrupt.
    package mutating func stopApplying(at index: LogIndex) { core.log.stopApplying(at: index) }

    /// Resumes applying entries after a corrupt entry was repaired.
    package mutating func repaired() { core.log.clearFault() }
}
