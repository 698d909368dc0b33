import Primitives

/// The entry point for Raft messages, which checks each message's term and dispatches the message.
extension RaftCore {
    /// Processes a message from another replica.
    mutating func step(_ message: Message) throws(StepError) {
        guard message.to == id else { throw .misdirected(to: message.to) }
        if message.kind.isResponse, !tracker.contains(message.from) {
            throw .unknownPeer(message.from)
        }
        try handle(message)
    }

    /// Checks the message's term and then dispatches it. An older term is rejected, and a newer
    /// term makes this replica a follower.
    mutating func handle(_ message: Message) throws(StepError) {
        // Proposals and read requests carry no term.
        if message.term > term {
            if message.kind == .vote || message.kind == .preVote, ignoresCampaign(message) {
                return
            }
            adopt(message)
        } else if message.term < term, message.term != .zero {
            handleStaleTerm(message)
            return
        }
        switch message.kind {
        case .vote, .preVote: handleVoteRequest(message)
        default:
            switch role {
            case .leader: try stepLeader(message)
            case .candidate, .preCandidate: try stepCandidate(message)
            case .follower: try stepFollower(message)
            }
        }
    }

    /// Becomes a follower in the message's newer term, unless the term belongs only to a pre-vote.
    private mutating func adopt(_ message: Message) {
        switch message.kind {
        case .preVote: break
        // A granted pre-vote carries the pre-candidate's future term, which has not started.
        case .preVoteResponse where !message.rejects: break
        default:
            let leader = message.kind.isFromLeader ? message.from : .none
            becomeFollower(term: message.term, leader: leader)
        }
    }

    private mutating func handleStaleTerm(_ message: Message) {
        switch message.kind {
        case .append, .heartbeat:
            guard settings.checkQuorum || settings.preVote else { return }
            // This replica's term advanced during a network partition, and its campaigns are
            // ignored. Sending the newer term makes the leader step down, which ends the deadlock.
            send(Message(.appendResponse, to: message.from))
        case .preVote:
            // Not responding could deadlock with a replica that campaigned without pre-vote.
            var response = Message(.preVoteResponse, to: message.from, term: term)
            response.rejects = true
            send(response)
        default: break
        }
    }

    // MARK: Follower

    private mutating func stepFollower(_ message: Message) throws(StepError) {
        switch message.kind {
        case .append:
            recordLeaderContact(from: message.from)
            // Accept no entries during the rollback check. If peers report a rollback, the data
            // directory is set aside with everything stored in the meantime.
            guard rollbackCheckTicksLeft == 0, acceptsEntries else { return }
            try handleAppend(message)
        case .heartbeat:
            recordLeaderContact(from: message.from)
            guard rollbackCheckTicksLeft == 0, acceptsEntries else { return }
            try handleHeartbeat(message)
        case .snapshot:
            recordLeaderContact(from: message.from)
            guard acceptsEntries else { return }
            try handleSnapshot(message)
        case .propose:
            guard leader != .none, settings.forwardsToLeader else { throw .proposalDropped }
            relay(message, to: leader)
        case .transferLeader:
            if leader != .none { relay(message, to: leader) }
        case .timeoutNow:
            // The leader requested this election, so no pre-vote is needed.
            campaign(.transfer)
        case .readIndex:
            if leader != .none { relay(message, to: leader) }
        case .readIndexResponse:
            readStates.append(ReadState(token: message.context, index: message.index))
        default: break
        }
    }

    private mutating func recordLeaderContact(from sender: ReplicaID) {
        electionElapsed = 0
        leader = sender
        if settings.usesStoreLiveness { leaderEpoch = support?.epoch(givenTo: sender) }
    }

    /// Forwards a message to the leader. It keeps its original sender, which receives the response.
    /// Without forwarding, the message is dropped, and its sender retries with the new leader.
    private mutating func relay(_ message: Message, to leader: ReplicaID) {
        guard settings.forwardsToLeader else { return }
        var relayed = message
        relayed.to = leader
        send(relayed)
    }

    // MARK: Candidate

    private mutating func stepCandidate(_ message: Message) throws(StepError) {
        switch message.kind {
        case .append:
            becomeFollower(term: message.term, leader: message.from)
            if acceptsEntries { try handleAppend(message) }
        case .heartbeat:
            becomeFollower(term: message.term, leader: message.from)
            try handleHeartbeat(message)
        case .snapshot:
            becomeFollower(term: message.term, leader: message.from)
            if acceptsEntries { try handleSnapshot(message) }
        case .voteResponse where role == .candidate, .preVoteResponse where role == .preCandidate:
            count(message)
        case .propose: throw .proposalDropped
        default: break
        }
    }

    // MARK: Leader

    private mutating func stepLeader(_ message: Message) throws(StepError) {
        switch message.kind {
        case .propose:
            do {
                _ = try propose(message.entries)
            } catch {
                throw .proposalDropped
            }
        case .readIndex:
            serve(ReadRequest(from: message.from, token: message.context))
        case .transferLeader:
            transferLeadership(to: ReplicaID(message.context))
        default:
            guard let position = tracker.position(of: message.from) else { return }
            switch message.kind {
            case .appendResponse where !message.rejects && message.index > log.lastIndex:
                // The follower confirms entries that this leader never sent, so it stores none of
                // the leader's own. The next append shows it the contradiction.
                throw .malformed(.appendResponse)
            case .appendResponse: handleAppendResponse(message, from: position)
            case .heartbeatResponse: handleHeartbeatResponse(message, from: position)
            default: break
            }
        }
    }
}
