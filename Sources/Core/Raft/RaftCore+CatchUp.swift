package import Primitives

/// The log data for one append message: the entries and the term of the entry before them.
package struct NextEntries: Sendable {
    let previousTerm: Term
    let entries: [Entry]
}

/// A request to read entries from disk for a lagging follower.
///
/// The caller performs the read where it blocks no other work, and passes the result to
/// `RaftNode.send(_:for:)` even if the read fails. Each follower has at most one request at a time.
package struct CatchUp: Sendable {
    package let follower: ReplicaID
    /// The leader's term. No log entry is replaced during this term.
    let term: Term
    package let range: Range<LogIndex>
    let maxBytes: Int

    /// Reads a prefix of `range`. Returns nil if the entries are missing or corrupt.
    package func read(from log: some LogReader) -> NextEntries? {
        guard case .term(let term) = log.term(at: range.lowerBound.previous),
            let entries = try? log.entries(range, maxBytes: maxBytes)
        else { return nil }
        return NextEntries(previousTerm: term, entries: entries)
    }
}

extension RaftCore {
    mutating func allowCatchUp(bytes: Int) {
        catchUpBudget = bytes
        guard hasPendingCatchUp, bytes > 0 else { return }
        hasPendingCatchUp = false
        hasPendingAppends = true
    }

    /// Returns whether reading a member's next stored entries is deferred. If so, requests a
    /// `CatchUp` or waits for a larger read budget.
    mutating func defersReading(for position: Int) -> Bool {
        let next = tracker.members[position].next
        guard let maxBytes = settings.catchUpReadBytes, !log.source.isInMemory(next) else {
            if catchUpBudget <= 0 { hasPendingCatchUp = true }
            return catchUpBudget <= 0
        }
        if !tracker.members[position].awaitsRead {
            tracker.members[position].awaitsRead = true
            catchUps.append(
                CatchUp(
                    follower: tracker.members[position].id,
                    term: term,
                    range: next..<log.unstable.offset,
                    maxBytes: min(maxBytes, settings.maxMessageBytes)
                )
            )
        }
        return true
    }

    mutating func send(_ found: NextEntries?, for catchUp: CatchUp) {
        guard role == .leader, catchUp.term == term,
            let position = tracker.position(of: catchUp.follower)
        else { return }
        tracker.members[position].awaitsRead = false
        let member = tracker.members[position]
        if member.next == catchUp.range.lowerBound, log.reaches(member.next), !member.isPaused,
            !member.isThrottled
        {
            // If the read failed, repeat it here, where the error can be handled.
            guard let found = found ?? nextEntries(for: position, maxBytes: catchUp.maxBytes) else {
                _ = sendSnapshot(to: position)
                return
            }
            sendAppend(found, to: position)
        }
        while sendAppend(to: position, evenIfEmpty: false) {}
    }
}
