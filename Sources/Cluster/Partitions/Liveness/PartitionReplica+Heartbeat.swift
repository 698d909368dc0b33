import KeyValue
import MessageLog
import Primitives
import Raft

/// A replica's state for closing timestamps.
struct ClosedTimestampState: Sendable {
    /// The latest closed timestamp whose index this replica has applied.
    var latest = ClosedTimestamp.none
    /// The closed timestamp received from the leader, whose index may not be applied here yet.
    var received = ClosedTimestamp.none
    /// The durable clock floor of each voter. The voter passes it to any leader that it elects in a
    /// term later than this replica's.
    var floors: [(voter: ReplicaID, floor: HybridTimestamp)] = []

    func floor(of voter: ReplicaID) -> HybridTimestamp {
        floors.first { $0.voter == voter }?.floor ?? .zero
    }

    mutating func note(_ floor: HybridTimestamp, of voter: ReplicaID) {
        guard let position = floors.firstIndex(where: { $0.voter == voter }) else {
            floors.append((voter, floor))
            return
        }
        floors[position].floor = max(floors[position].floor, floor)
    }
}

extension PartitionReplica {
    /// This replica's part of the node's coalesced heartbeat.
    var heartbeat: ReplicaHeartbeat {
        let state: ReplicaHeartbeat.State =
            switch raft.role {
            case .leader: raft.hasCommittedInTerm ? .leader : .newLeader
            case .candidate: .candidate
            // A pre-candidate seeks votes for the next term, so it is a follower in the current
            // one.
            case .follower, .preCandidate: .follower(raft.leader)
            }
        return ReplicaHeartbeat(
            partition: id,
            replica: raft.id,
            term: raft.term,
            state: state,
            commit: raft.commitIndex,
            closed: closed.latest
        )
    }

    /// The heartbeat that announces that this replica is out of service.
    var finalHeartbeat: ReplicaHeartbeat {
        var heartbeat = heartbeat
        heartbeat.state = .gone
        return heartbeat
    }

    /// Processes another replica's heartbeat. Returns whether this replica has work to do as a
    /// result.
    mutating func receive(_ other: ReplicaHeartbeat, floor: HybridTimestamp) -> Bool {
        if other.closed.clock > closed.received.clock {
            // The index of the previously received timestamp may have been applied since.
            closeReceived()
            closed.received = other.closed
            closeReceived()
        }
        // A replica in a later term has already cast its votes up to that term, and they may have
        // carried a lower floor.
        if other.term <= raft.term { closed.note(floor, of: other.replica) }
        if raft.isLeader {
            let isInStep =
                other.state == .follower(raft.id) && other.term == raft.term
                && other.commit >= raft.commitIndex
            guard !isInStep, other.state != .gone, raft.isQuiesced else { return false }
            raft.wake()
            return true
        }
        guard other.replica == raft.leader, hasResigned(other) else { return false }
        raft.leaderResigned()
        return true
    }

    private func hasResigned(_ leader: ReplicaHeartbeat) -> Bool {
        switch leader.state {
        case .gone: true
        case .follower: leader.term >= raft.term
        case .candidate, .newLeader, .leader: leader.term > raft.term
        }
    }

    /// Advances the closed timestamp as far as is safe.
    ///
    /// A leader closes a timestamp once a quorum will pass a floor at or after it to the next
    /// leader. Each voter reports its floor together with its term, which proves that it had not
    /// left this leader when it stored the floor. A follower adopts the leader's closed timestamp
    /// once it has applied all preceding entries.
    ///
    /// - Parameter floor: This node's durable clock floor.
    /// - Parameter time: This node's time, or the latest timestamp that it knows to be committed in
    ///   any partition if that is later.
    mutating func closeTimestamp(_ floor: HybridTimestamp, upTo time: HybridTimestamp) {
        guard raft.isLeader, raft.term == leaderTerm, raft.hasCommittedInTerm, restart == nil else {
            return closeReceived()
        }
        closed.note(floor, of: raft.id)
        let members = raft.configuration
        let quorum = JointQuorum(incoming: members.voters, outgoing: members.outgoingVoters)
        let agreed = quorum.committed { LogIndex(closed.floor(of: $0).raw) }
        // Closing a timestamp must not push any node's clock ahead of real time.
        var clock = min(HybridTimestamp(agreed?.raw ?? 0), max(time, self.clock.last))
        let open = raft.last.index.raw - applied.raw
        if open > 0 {
            // A membership change is in flight, so the next leader may be elected by voters whose
            // floors are unknown. The entry that precedes the change is later than every closed
            // timestamp.
            guard locallyProposed.count == open else { return }
            let first = locallyProposed.values.reduce(HybridTimestamp(.max)) { min($0, $1.clock) }
            clock = min(clock, HybridTimestamp(first.raw - 1))
        }
        guard clock > closed.latest.clock else { return }
        self.clock.observe(clock)
        closed.latest = ClosedTimestamp(clock, through: applied)
    }

    private mutating func closeReceived() {
        guard closed.received.clock > closed.latest.clock, closed.received.index <= applied else {
            return
        }
        closed.latest = closed.received
    }

    /// Transfers leadership to the eligible voter with the longest log, and returns whether a
    /// transfer began. The transfer is abandoned if it does not complete within an election
    /// timeout.
    mutating func transferLeadership(to isEligible: (NodeID) -> Bool) -> Bool {
        guard raft.isLeader, raft.transferee == .none else { return false }
        let successors = raft.status().members.filter { member in
            !member.isLearner && member.id != raft.id && isEligible(member.id.node)
        }
        guard let successor = successors.max(by: { $0.match < $1.match }) else { return false }
        raft.transferLeadership(to: successor.id)
        return true
    }
}
