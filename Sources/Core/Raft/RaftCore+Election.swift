import Primitives

/// The reason for a campaign.
enum CampaignReason: Sendable {
    /// A pre-vote, which checks whether the replica could win.
    case preElection
    case election
    /// A leadership transfer that the leader requested.
    case transfer
}

extension RaftCore {
    /// Starts a campaign, as an election timeout does. Does nothing on a leader or on a replica
    /// that may not campaign.
    mutating func campaign() {
        campaign(settings.preVote ? .preElection : .election)
    }

    mutating func campaign(_ reason: CampaignReason) {
        guard role != .leader, isPromotable, graceTicks == 0 || reason == .transfer else { return }
        guard mayBecomeLeader, rollbackCheckTicksLeft == 0 else { return }
        // The configuration may be about to change, so the replica could win with the wrong quorum.
        guard !mayHaveUnappliedChange, !isBarredByRestart else { return }
        // Without support the replica could not remain leader, and it would depose one that can.
        guard reason == .transfer || hasSupportToLead else { return }
        requestVotes(reason)
    }

    /// Whether a membership change may be committed but not yet applied here.
    ///
    /// The check reads at most one apply batch. It returns true for a replica that is further
    /// behind, typically during a replay, and is repeated at the next campaign.
    private var mayHaveUnappliedChange: Bool {
        guard log.applied < log.committed else { return false }
        let behind = log.applied.next..<log.committed.next
        guard let entries = try? log.entries(behind, maxBytes: settings.maxApplyingBytes),
            entries.last?.index == log.committed
        else { return true }
        return entries.contains { $0.kind != .normal }
    }

    private mutating func requestVotes(_ reason: CampaignReason) {
        let isPreElection = reason == .preElection
        if isPreElection { becomePreCandidate() } else { becomeCandidate() }
        let askedTerm = isPreElection ? term.next : term
        for voter in tracker.configuration.allVoters {
            if voter == id {
                // The replica's own vote counts only once it is durable, like any other vote.
                send(
                    Message(
                        isPreElection ? .preVoteResponse : .voteResponse,
                        to: id,
                        term: askedTerm
                    )
                )
                continue
            }
            var request = Message(isPreElection ? .preVote : .vote, to: voter, term: askedTerm)
            request.index = log.last.index
            request.logTerm = log.last.term
            request.isForced = reason == .transfer
            send(request)
        }
    }

    /// Returns whether to ignore a vote request of a newer term because a leader was recently
    /// active (Raft thesis, section 4.2.3). A candidate that was partitioned or removed must not
    /// disrupt the group.
    mutating func ignoresCampaign(_ message: Message) -> Bool {
        if rollbackCheckTicksLeft > 0 { return true }
        if message.isForced { return false }
        if graceTicks > 0 { return true }
        // If the candidate is the known leader, it has restarted and no longer leads, so its
        // request is not ignored.
        guard settings.checkQuorum, leader != .none, leader != message.from,
            electionElapsed < settings.electionTicks || isElectionParked
        else { return false }
        // The candidate does not know the leader, so a quiesced leader must resume heartbeats.
        if role == .leader, let position = tracker.position(of: message.from) {
            tracker.members[position].confirmedCommit = .zero
        }
        return true
    }

    mutating func handleVoteRequest(_ message: Message) {
        let isPreVote = message.kind == .preVote
        // A repeated request gets the same response, and a pre-vote does not use up the vote.
        // Learners also vote, because the candidate may know of a promotion that the learner has
        // not yet received.
        let canVote =
            vote == message.from || (vote == .none && leader == .none)
            || (isPreVote && message.term > term)
        let isGranted =
            canVote && (graceTicks == 0 || message.isForced) && rollbackCheckTicksLeft == 0
            && RaftLog.isUpToDate(
                EntryID(term: message.logTerm, index: message.index),
                comparedTo: lastEntryForVoting
            )
        // A grant carries the requested term, because a pre-candidate would drop a response with an
        // older one.
        var response = Message(
            isPreVote ? .preVoteResponse : .voteResponse,
            to: message.from,
            term: isGranted ? message.term : term
        )
        response.rejects = !isGranted
        send(response)
        if isGranted, !isPreVote {
            electionElapsed = 0
            vote = message.from
        }
        if isGranted, isPreVote, yields(to: message) { becomeFollower(term: term, leader: .none) }
    }

    /// Returns whether to abandon this replica's own pre-vote after granting `request`. Of two
    /// simultaneous pre-candidates, exactly one yields.
    private func yields(to request: Message) -> Bool {
        guard settings.yieldsToRivals, role == .preCandidate else { return false }
        return request.from < id || EntryID(term: request.logTerm, index: request.index) != log.last
    }

    /// The last entry that a candidate's log must cover to get this replica's vote.
    ///
    /// A former voter may have accepted more entries before it learned of its removal. Its copies
    /// of those entries count towards no majority, so they are ignored. Otherwise, replicas that do
    /// not yet know of the removal would wait for its vote forever.
    private var lastEntryForVoting: EntryID {
        guard log.committed > .zero, log.committed < log.lastIndex,
            !tracker.configuration.isVoter(id)
        else { return log.last }
        // An unapplied entry may make this replica a voter, and then the later entries count.
        let unapplied = log.applied.next..<log.lastIndex.next
        guard let entries = try? log.entries(unapplied, maxBytes: Self.unappliedScanBytesMax),
            entries.last?.index == log.lastIndex, entries.allSatisfy({ $0.kind == .normal })
        else { return log.last }
        return EntryID(term: log.knownTerm(at: log.committed), index: log.committed)
    }

    private static var unappliedScanBytesMax: Int { 4 << 20 }

    /// Whether this replica's own vote is durable, which is required in addition to a quorum.
    ///
    /// A leader that never stored its term could lead the same term again after a crash, with
    /// different entries at the same indexes. A leader with a stalled disk would never apply what
    /// it commits.
    private var hasOwnVote: Bool {
        !tracker.configuration.isVoter(id) || tracker.votes[id] == true
    }

    /// Counts a vote and changes role as soon as the outcome is certain.
    mutating func count(_ message: Message) {
        tracker.votes.record(message.from, isGranted: !message.rejects)
        switch tracker.voteOutcome() {
        case .pending: break
        case .lost: becomeFollower(term: term, leader: .none)
        case .won where !mayBecomeLeader: becomeFollower(term: term, leader: .none)
        case .won where !hasOwnVote: break
        case .won where role == .preCandidate: requestVotes(.election)
        case .won:
            becomeLeader()
            broadcastAppend()
        }
    }
}
