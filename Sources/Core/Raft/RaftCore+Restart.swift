import Primitives

/// Restarts a group that has permanently lost its quorum.
///
/// All surviving replicas temporarily vote, and every decision needs all of them. That quorum
/// intersects any other quorum of survivors, so the replicas need not switch at the same time. The
/// caller must ensure that no survivor exchanges messages with a lost replica any more.
extension RaftCore {
    private static var tailScanBytesMax: Int { 4 << 20 }

    mutating func setRestart(chosen: EntryID?, members: VoterConfiguration) {
        restartEntry = chosen
        tracker.isUnanimous = chosen != nil
        adopt(members)
    }

    mutating func proposeRestart(_ payload: [UInt8]) {
        precondition(role == .leader && restartEntry != nil, "the replica leads no restart")
        pendingChangeIndex = log.lastIndex.next
        appendOwn([Entry(term: term, index: pendingChangeIndex, kind: .members, payload: payload)])
        broadcastAppend()
    }

    /// Whether a restart forbids this replica to campaign.
    ///
    /// The voters before and after a restart need not overlap, so the earlier voters must not elect
    /// a leader whose restart entry may be committed.
    var isBarredByRestart: Bool {
        if let restartEntry { return !RaftLog.isUpToDate(log.last, comparedTo: restartEntry) }
        return log.committed > .zero
            && entries(after: log.committed).contains { $0.kind == .members }
    }

    /// Returns the first few megabytes of the entries after `index`, or none if they are unreadable.
    func entries(after index: LogIndex) -> [Entry] {
        guard index < log.lastIndex else { return [] }
        let range = index.next..<log.lastIndex.next
        return (try? log.entries(range, maxBytes: Self.tailScanBytesMax)) ?? []
    }
}
