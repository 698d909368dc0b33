import Primitives

/// Sends and installs snapshots, and handles the caller's reports about peers.
extension RaftCore {
    /// Sends a snapshot to a member. Returns false if the member was not recently active or no
    /// available snapshot includes it. A member would reject a snapshot taken before it joined.
    mutating func sendSnapshot(to position: Int) -> Bool {
        guard tracker.members[position].isRecentlyActive, var snapshot = log.source.snapshot()
        else { return false }
        if restartEntry != nil {
            // The entry that added a survivor may be lost.
            snapshot = SnapshotMetadata(
                index: snapshot.index,
                term: snapshot.term,
                configuration: tracker.configuration,
                context: snapshot.context
            )
        }
        guard snapshot.configuration.contains(tracker.members[position].id) else { return false }
        precondition(snapshot.index > .zero, "cannot send an empty snapshot")
        tracker.members[position].becomeSnapshot(at: snapshot.index)
        var message = Message(.snapshot, to: tracker.members[position].id)
        message.snapshot = snapshot
        send(message)
        return true
    }

    mutating func handleSnapshot(_ message: Message) throws(StepError) {
        if let snapshot = message.snapshot { try checkAgainstCommitted(snapshot.id) }
        var response = Message(.appendResponse, to: message.from)
        if let snapshot = message.snapshot, restore(snapshot) {
            response.index = log.lastIndex
        } else {
            response.index = log.committed
        }
        confirm(in: &response)
        send(response)
    }

    /// Adopts a snapshot's log position and configuration. Returns false if the snapshot is
    /// unusable or unnecessary.
    private mutating func restore(_ snapshot: SnapshotMetadata) -> Bool {
        guard snapshot.index > log.committed, role == .follower else { return false }
        // Reject a snapshot that excludes this replica, because much of the code assumes that it is
        // a member.
        guard snapshot.configuration.contains(id), snapshot.configuration.inconsistency == nil
        else { return false }
        if log.matches(snapshot.id) {
            // The log already contains these entries, so only the commit index must advance.
            log.commit(to: snapshot.index)
            return false
        }
        log.restore(snapshot)
        let members = ConfigurationChanger.members(
            of: snapshot.configuration,
            lastIndex: log.lastIndex,
            emptyWindow: tracker.emptyWindow
        )
        tracker.votes.reset()
        _ = install(snapshot.configuration, members: members)
        return true
    }

    /// Handles an event about a peer that was observed outside the Raft protocol.
    mutating func report(_ event: PeerEvent) {
        guard role == .leader else { return }
        switch event {
        case .unreachable(let peer):
            guard let position = tracker.position(of: peer) else { return }
            // The messages in flight were probably lost.
            if tracker.members[position].state == .replicate {
                tracker.members[position].becomeProbe()
            }
        case .snapshotDone(let peer): endSnapshot(of: peer, succeeded: true)
        case .snapshotFailed(let peer): endSnapshot(of: peer, succeeded: false)
        }
    }

    private mutating func endSnapshot(of peer: ReplicaID, succeeded: Bool) {
        guard let position = tracker.position(of: peer),
            tracker.members[position].state == .snapshot
        else { return }
        // The follower did not install the snapshot, so probe from the last match index.
        if !succeeded { tracker.members[position].pendingSnapshot = .zero }
        tracker.members[position].becomeProbe()
        // Wait for an acknowledgement or a heartbeat response before the next attempt.
        tracker.members[position].isFlowPaused = true
    }
}
