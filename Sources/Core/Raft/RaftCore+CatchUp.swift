package import Primitives

/// What one append to a follower needs of the log.
package struct NextEntries: Sendable {
    let previousTerm: Term
    let entries: [Entry]
}

/// Entries that a follower lacks and only the disk has: to be read where nobody waits meanwhile, and handed to
/// `RaftNode.send(_:for:)` whatever came of it. A follower has one at a time.
package struct CatchUp: Sendable {
    package let follower: ReplicaID
    /// The leader's. While it lasts, no entry of the log is replaced.
    let term: Term
    package let range: Range<LogIndex>
    let maxBytes: Int

    /// The beginning of the range. Nil where the log does not have it, or not undamaged.
    package func read(from log: some LogReader) -> NextEntries? {
        guard case .term(let term) = log.term(at: range.lowerBound.previous),
            let entries = try? log.entries(range, maxBytes: maxBytes)
        else { return nil }
        return NextEntries(previousTerm: term, entries: entries)
    }
}

extension RaftCore {
    mutating func allowCatchUp(bytes: Int) {
        catchUpRoom = bytes
        guard owesCatchUp, bytes > 0 else { return }
        owesCatchUp = false
        owesAppends = true
    }

    /// Whether a member's next entries, which are stored, are not to be read now: then they are asked for.
    mutating func putsOffReading(for position: Int) -> Bool {
        let next = tracker.members[position].next
        guard let maxBytes = settings.catchUpReadBytes, !log.source.isInMemory(next) else {
            if catchUpRoom <= 0 { owesCatchUp = true }
            return catchUpRoom <= 0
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
            // What is wrong with the log is found out once more, here, where it can be acted on.
            guard let found = found ?? nextEntries(for: position, maxBytes: catchUp.maxBytes) else {
                _ = sendSnapshot(to: position)
                return
            }
            sendAppend(found, to: position)
        }
        while sendAppend(to: position, evenIfEmpty: false) {}
    }
}
