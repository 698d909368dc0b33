import Primitives

/// Uses store liveness (support between nodes) to suspend elections and to maintain leader leases.
extension RaftCore {
    /// Updates the replica's view of store liveness. Requires `usesStoreLiveness`.
    ///
    /// The election timer is suspended while this node supports the leader's node. After support is
    /// withdrawn, only the random part of the timeout remains. A replica needs support from a
    /// quorum to campaign, to pass the quorum check and to serve lease reads.
    mutating func support(_ view: SupportView) {
        precondition(settings.usesStoreLiveness, "store liveness is disabled")
        let wasParked = isElectionParked
        let isFirst = support == nil
        var absolute = view
        for position in absolute.received.indices {
            absolute.received[position].remainingTicks += now
        }
        support = absolute
        // A message from the leader arrived before the first view, so its epoch is not yet
        // recorded.
        if isFirst, leader != .none, electionElapsed < settings.electionTicks {
            leaderEpoch = view.epoch(givenTo: leader)
        }
        // The replica's own support does not end the rollback check, even if it is the only voter.
        let isSupportedByPeer = tracker.members.contains { $0.id != id && isSupported(by: $0.id) }
        if rollbackCheckTicksLeft > 0, hasSupportToLead, isSupportedByPeer {
            rollbackCheckTicksLeft = 0
        }
        if wasParked, !isElectionParked {
            electionElapsed = settings.electionTicks
        }
    }

    /// Whether the election timer is suspended because this node supports the leader's node.
    var isElectionParked: Bool {
        guard role == .follower, leader != .none, let leaderEpoch else { return false }
        return support?.epoch(givenTo: leader) == leaderEpoch
    }

    private func isSupported(by member: ReplicaID) -> Bool {
        if member == id { return true }
        guard let support else { return false }
        return support.received.contains { $0.by == member && $0.remainingTicks > now }
    }

    /// Returns whether a member's node supports this node *and* the member follows this leader.
    ///
    /// Support alone does not stop a replica from voting for another candidate. The member must
    /// also have received a message from this leader since the support was granted.
    private func isFollowed(by member: Progress) -> Bool {
        if member.id == id { return true }
        guard let support else { return false }
        return support.received.contains {
            $0.by == member.id && $0.remainingTicks > now && $0.epoch == member.supportEpoch
        }
    }

    /// Whether a quorum supports this node. Always true without store liveness.
    var hasSupportToLead: Bool {
        guard settings.usesStoreLiveness, support != nil else { return true }
        return tracker.hasQuorum { isSupported(by: $0.id) }
    }

    var hasActiveQuorum: Bool {
        if settings.usesStoreLiveness, support != nil { return hasSupportToLead }
        return tracker.hasQuorum { $0.isRecentlyActive }
    }

    /// Whether reads may be served based on support alone, without a round of heartbeats.
    var hasLease: Bool {
        settings.readMode == .lease && settings.usesStoreLiveness && support != nil
            && !hasForfeitedLease && isStillFollowed
    }

    /// Whether a quorum follows this leader with unexpired support. Always true without store
    /// liveness.
    ///
    /// Without leases, a restarted node may forget the support that it granted, so safety must not
    /// depend on this value.
    var isStillFollowed: Bool {
        guard settings.usesStoreLiveness, support != nil else { return true }
        return transferee == .none && tracker.hasQuorum { isFollowed(by: $0) }
    }

    /// Adds this follower's commit index and support epoch to a response for the leader.
    func confirm(in response: inout Message) {
        guard settings.usesStoreLiveness else { return }
        response.commit = log.committed
        if isElectionParked { response.supportEpoch = leaderEpoch ?? 0 }
    }

    /// Records the commit index and support epoch from a response. Responses can be reordered, so
    /// the values only increase.
    mutating func takeConfirmation(_ response: Message, from position: Int) {
        guard settings.usesStoreLiveness else { return }
        // Access the fields individually to avoid copying the member for every response.
        if response.commit > tracker.members[position].confirmedCommit {
            tracker.members[position].confirmedCommit = response.commit
        }
        if response.supportEpoch > tracker.members[position].supportEpoch {
            tracker.members[position].supportEpoch = response.supportEpoch
        }
    }

    /// Whether this leader is quiesced: every member has confirmed that all entries are committed,
    /// and its node is known to be live. A quiesced leader sends no heartbeats but still counts
    /// ticks.
    var isQuiesced: Bool { mutating get { canQuiesce } }

    private var canQuiesce: Bool {
        guard role == .leader, settings.usesStoreLiveness, support != nil,
            log.committed == log.lastIndex, reads.isEmpty, transferee == .none
        else { return false }
        #if PLANTED_BUGS
        if PlantedBug.quiescedTooEarly.isActive {
            return tracker.members.allSatisfy { member in
                member.id == id || (member.match == log.lastIndex && isFollowed(by: member))
            }
        }
        #endif
        return tracker.members.allSatisfy { member in
            member.id == id
                || (member.state == .replicate && member.match == log.lastIndex
                    && member.confirmedCommit == log.committed && isFollowed(by: member))
        }
    }

    /// Makes a quiesced leader resume heartbeats, after a coalesced heartbeat showed that a replica
    /// is behind.
    mutating func wake() {
        for position in tracker.members.indices {
            tracker.members[position].confirmedCommit = .zero
        }
    }

    /// Handles the leader's report that it has stepped down, which is final for this term. Its node
    /// may still be live and supported, so no replica would campaign otherwise.
    mutating func leaderResigned() {
        guard role == .follower, leader != .none else { return }
        leader = .none
        leaderEpoch = nil
        electionElapsed = max(electionElapsed, settings.electionTicks)
    }
}
