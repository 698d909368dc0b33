import Primitives

/// Leadership transfer, and forgetting a leader that is known to be down.
extension RaftCore {
    /// Transfers leadership to a voter (Raft thesis, section 3.10). Proposals are rejected until
    /// the transfer completes or an election timeout passes. A follower forwards the request to the
    /// leader.
    mutating func transferLeadership(to target: ReplicaID) {
        guard role == .leader else {
            guard role == .follower, leader != .none else { return }
            var message = Message(.transferLeader, to: leader)
            message.context = target.raw
            send(message)
            return
        }
        guard let position = tracker.position(of: target), !tracker.members[position].isLearner,
            transferee != target
        else { return }
        transferee = .none
        if target == id { return }
        electionElapsed = 0
        transferee = target
        if tracker.members[position].match == log.lastIndex {
            sendTimeoutNow(to: target)
        } else {
            sendAppend(to: position, evenIfEmpty: true)
        }
    }

    mutating func sendTimeoutNow(to target: ReplicaID) {
        hasForfeitedLease = true
        send(Message(.timeoutNow, to: target))
    }

    /// Makes a follower forget a leader that the caller knows to be down, so that the follower can
    /// vote immediately. Not allowed with lease reads, which rely on followers remembering the
    /// leader.
    ///
    /// - Returns: Whether the operation was allowed.
    @discardableResult
    mutating func forgetLeader() -> Bool {
        guard settings.readMode != .lease else { return false }
        if role == .follower { leader = .none }
        return true
    }
}
