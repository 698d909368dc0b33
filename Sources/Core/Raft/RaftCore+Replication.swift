import Primitives

/// Log replication: proposals, appends, heartbeats and the advance of the commit index.
extension RaftCore {
    // MARK: Proposals

    /// Appends commands to the leader's log.
    ///
    /// - Returns: Their term and first index. The entries are not yet durable or committed.
    mutating func propose(_ payloads: [[UInt8]]) throws(ProposeError) -> Assigned {
        precondition(!payloads.isEmpty, "the proposal has no payloads")
        return try propose(payloads.map { Entry(term: .zero, index: .zero, payload: $0) })
    }

    /// Appends a membership change to the leader's log. If `command` is given, it is appended
    /// atomically, directly before the change.
    mutating func propose(
        _ change: ConfigurationChange,
        behind command: [UInt8]? = nil
    ) throws(ProposeError) -> Assigned {
        let entry = Entry(
            term: .zero,
            index: .zero,
            kind: change.entryKind,
            payload: change.encoded()
        )
        guard let command else { return try propose([entry]) }
        return try propose([Entry(term: .zero, index: .zero, payload: command), entry])
    }

    mutating func propose(_ proposed: [Entry]) throws(ProposeError) -> Assigned {
        guard role == .leader else { throw .notLeader(leader == .none ? nil : leader) }
        guard tracker.contains(id) else { throw .removed }
        guard transferee == .none else { throw .transferring(to: transferee) }
        guard acceptsProposals else { throw .paused }
        let first = log.lastIndex.next
        var entries = proposed
        for position in entries.indices {
            entries[position].term = term
            entries[position].index = first.advanced(by: position)
            guard entries[position].kind != .normal else { continue }
            if let refusal = refusal(of: entries[position]), settings.validatesChanges {
                guard settings.appendsRefusedChanges else { throw .changeRefused(refusal) }
                entries[position].kind = .normal
                entries[position].payload = []
            } else {
                pendingChangeIndex = entries[position].index
            }
        }
        let bytes = entries.reduce(0) { $0 + $1.payload.count }
        // Empty payloads are always accepted, because a leader's first entry and leaving a joint
        // configuration must not fail. Any proposal is accepted if nothing else is uncommitted.
        if uncommittedBytes > 0, bytes > 0,
            uncommittedBytes + bytes > settings.maxUncommittedBytes
        {
            throw .overloaded
        }
        uncommittedBytes += bytes
        appendOwn(entries)
        broadcastAppend()
        return Assigned(term: term, first: first)
    }

    /// Forwards a proposal to the leader. The outcome is not reported.
    mutating func forward(_ entry: Entry) throws(ProposeError) {
        guard role == .follower, leader != .none, settings.forwardsToLeader else {
            throw .notLeader(nil)
        }
        var message = Message(.propose, to: leader)
        message.entries = [entry]
        send(message)
    }

    mutating func appendOwn(_ entries: [Entry]) {
        for entry in entries {
            precondition(entry.term == term, "the leader appended an entry of another term")
            log.append(entry)
        }
        if settings.batchesAppends, let last = ownAfterAppend.indices.last,
            ownAfterAppend[last].kind == .appendResponse, ownAfterAppend[last].term == term
        {
            // The entries become durable together, so one acknowledgement covers them.
            ownAfterAppend[last].index = log.lastIndex
            return
        }
        // The leader counts its own copy only once it is durable, like any other copy.
        var acknowledgement = Message(.appendResponse, to: id)
        acknowledgement.index = log.lastIndex
        send(acknowledgement)
    }

    // MARK: Sending to followers

    mutating func broadcastAppend() {
        if settings.batchesAppends {
            hasPendingAppends = true
            return
        }
        for position in tracker.members.indices where tracker.members[position].id != id {
            sendAppend(to: position, evenIfEmpty: true)
        }
    }

    /// Sends each follower the entries and the commit index that it lacks, as far as its window
    /// allows.
    mutating func sendPendingAppends() {
        guard hasPendingAppends else { return }
        hasPendingAppends = false
        hasPendingCommit = false
        // A removed member must receive the commit index before the change is applied here, or it
        // never will.
        let sendsCommit =
            !settings.delaysCommits || isCommitDue || pendingChangeIndex > log.applied
        isCommitDue = false
        for position in tracker.members.indices where tracker.members[position].id != id {
            guard hasUpdates(for: position) else { continue }
            guard sendsCommit || tracker.members[position].next <= log.lastIndex else {
                hasPendingCommit = true
                continue
            }
            guard sendAppend(to: position, evenIfEmpty: true, needsResponse: false) else {
                continue
            }
            while sendAppend(to: position, evenIfEmpty: false) {}
        }
    }

    mutating func flushCommit() {
        guard hasPendingCommit else { return }
        isCommitDue = true
        hasPendingAppends = true
    }

    private mutating func hasUpdates(for position: Int) -> Bool {
        tracker.members[position].next <= log.lastIndex
            || tracker.members[position].canUse(commit: log.committed)
    }

    /// Sends a member its next entries, or a snapshot if they were compacted.
    ///
    /// - Parameter evenIfEmpty: Whether to send a message without entries, to convey the commit
    ///   index or to probe.
    /// - Parameter needsResponse: Whether a message that conveys only the commit index requires a
    ///   response. If not, heartbeats detect the loss of earlier messages.
    /// - Returns: Whether a message was sent.
    @discardableResult
    mutating func sendAppend(
        to position: Int,
        evenIfEmpty: Bool,
        needsResponse: Bool = true
    ) -> Bool {
        let next = tracker.members[position].next
        if tracker.members[position].isPaused { return false }
        // If the window is full, only empty appends are sent. If all messages in the window were
        // lost, an empty one eventually arrives, and its response clears the window.
        let isThrottled = tracker.members[position].isThrottled
        let isStored = next < log.unstable.offset
        // Check this before looking up a term, which needs a disk read for old entries.
        if isThrottled, !evenIfEmpty, log.reaches(next) { return false }
        if !isThrottled, isStored, log.reaches(next), defersReading(for: position) {
            // Send no empty message, because a probing leader waits for a response after each one.
            return false
        }
        let maxBytes = min(settings.maxMessageBytes, isStored ? catchUpBudget : .max)
        guard let found = nextEntries(for: position, maxBytes: isThrottled ? nil : maxBytes) else {
            return sendSnapshot(to: position)
        }
        if found.entries.isEmpty, !evenIfEmpty { return false }
        let needsNoResponse =
            !needsResponse && found.entries.isEmpty && !isThrottled
            && tracker.members[position].state == .replicate
        let bytes = sendAppend(found, to: position, needsNoResponse: needsNoResponse)
        if isStored { catchUpBudget -= bytes }
        return true
    }

    /// Returns a member's next entries, or nil if they are compacted or corrupt.
    ///
    /// - Parameter maxBytes: The size limit, or nil to return only the term of the preceding entry.
    mutating func nextEntries(for position: Int, maxBytes: Int?) -> NextEntries? {
        let next = tracker.members[position].next
        let found = log.term(at: next.previous)
        if found == .faulty { log.miss(next.previous) }
        guard log.reaches(next), case .term(let term) = found else { return nil }
        guard let maxBytes else { return NextEntries(previousTerm: term, entries: []) }
        do {
            let entries = try log.entries(from: next, maxBytes: maxBytes)
            return NextEntries(previousTerm: term, entries: entries)
        } catch {
            if case .faulty(let index) = error { log.miss(index) }
            return nil
        }
    }

    /// Sends `next` to a member and returns the total payload size in bytes.
    @discardableResult
    mutating func sendAppend(
        _ next: NextEntries,
        to position: Int,
        needsNoResponse: Bool = false
    ) -> Int {
        let entries = next.entries
        var message = Message(.append, to: tracker.members[position].id)
        message.index = tracker.members[position].next.previous
        message.logTerm = next.previousTerm
        message.commit = log.committed
        message.needsNoResponse = needsNoResponse
        var bytes = 0
        for entry in entries { bytes += entry.payload.count }
        let count = entries.count
        message.entries = entries
        send(message)
        tracker.members[position].sent(entries: count, bytes: bytes)
        tracker.members[position].sent(commit: log.committed)
        return bytes
    }

    mutating func broadcastHeartbeat() {
        let readPosition = reads.openPosition
        reads.acknowledge(readPosition, by: id)
        needsReadHeartbeat = false
        for position in tracker.members.indices where tracker.members[position].id != id {
            var message = Message(.heartbeat, to: tracker.members[position].id)
            // Never exceed the match index, because the follower's later entries may differ.
            message.commit = min(tracker.members[position].match, log.committed)
            message.context = readPosition
            tracker.members[position].sent(commit: message.commit)
            send(message)
        }
    }

    // MARK: Receiving from the leader

    mutating func handleAppend(_ message: Message) throws(StepError) {
        var response = Message(.appendResponse, to: message.from)
        let previous = EntryID(term: message.logTerm, index: message.index)
        guard Self.areContiguous(message.entries, after: previous) else {
            throw .malformed(.append)
        }
        if previous.index <= log.committed {
            // Logs that agree on an entry agree on all earlier entries.
            let overlap = min(Int(log.committed.raw - previous.index.raw), message.entries.count)
            try checkAgainstCommitted(overlap == 0 ? previous : message.entries[overlap - 1].id)
        }
        if previous.index < log.committed {
            response.index = log.committed
        } else if let known = log.append(message.entries, after: previous) {
            log.commit(to: min(message.commit, known))
            if message.needsNoResponse { return }
            response.index = known
        } else {
            // The leader's entries before `previous` have at most its term, so local entries with a
            // higher term cannot match and are skipped.
            let hint = log.possibleMatch(
                upTo: min(previous.index, log.lastIndex),
                term: previous.term
            )
            response.index = previous.index
            response.rejects = true
            response.rejectHint = hint.index
            response.logTerm = hint.term
        }
        confirm(in: &response)
        if settings.batchesAppends, !response.rejects, let last = messagesAfterAppend.last,
            last.kind == .appendResponse, !last.rejects, last.to == response.to, last.term == term,
            last.index <= response.index
        {
            // The new response supersedes the queued one.
            messagesAfterAppend.removeLast()
        }
        send(response)
    }

    /// Throws if an entry of the current leader proves that the leader lacks a committed entry,
    /// which Raft excludes as long as no disk forgets a write (Raft paper, section 5.4.3).
    func checkAgainstCommitted(_ entry: EntryID) throws(StepError) {
        guard entry.index > .zero, entry.index <= log.committed else { return }
        if case .term(let own) = log.term(at: entry.index) {
            guard own != entry.term else { return }
        } else {
            // The local entry is compacted or corrupt, but terms never decrease along a log.
            guard case .term(let last) = log.term(at: log.committed), entry.term > last else {
                return
            }
        }
        throw .contradicted(at: entry.index)
    }

    private static func areContiguous(_ entries: [Entry], after previous: EntryID) -> Bool {
        var last = previous
        for position in entries.indices {
            // Use indexes, because an iterator would retain every payload.
            let id = entries[position].id
            guard id.index.raw == last.index.raw &+ 1, id.term >= last.term else { return false }
            last = id
        }
        return true
    }

    mutating func handleHeartbeat(_ message: Message) throws(StepError) {
        // The leader never sends a commit index beyond what this replica acknowledged as durable.
        guard message.commit <= log.lastIndex else {
            throw .logLost(commit: message.commit, lastIndex: log.lastIndex)
        }
        log.commit(to: message.commit)
        var response = Message(.heartbeatResponse, to: message.from)
        response.context = message.context
        confirm(in: &response)
        send(response)
    }

    // MARK: Responses from followers

    mutating func handleAppendResponse(_ message: Message, from position: Int) {
        tracker.members[position].isRecentlyActive = true
        takeConfirmation(message, from: position)
        if message.rejects {
            handleRejection(message, from: position)
            return
        }
        // An acknowledgement matters only if it advances the match index or ends a probe.
        let advancesMatch = tracker.members[position].acknowledge(message.index)
        guard
            advancesMatch
                || (tracker.members[position].match == message.index
                    && tracker.members[position].state == .probe)
        else { return }
        switch tracker.members[position].state {
        case .probe: tracker.members[position].becomeReplicate()
        case .replicate: tracker.members[position].inflight.free(upTo: message.index)
        case .snapshot where tracker.members[position].match.next >= log.firstIndex:
            // The follower is within range of the log again, regardless of which snapshot it
            // installed or who sent it.
            tracker.members[position].becomeProbe()
            tracker.members[position].becomeReplicate()
        case .snapshot: break
        }
        let isOwn = message.from == id
        if advanceCommit() {
            releaseEarlyReads()
            broadcastAppend()
        } else if settings.batchesAppends {
            hasPendingAppends = hasPendingAppends || (!isOwn && hasUpdates(for: position))
        } else if !isOwn, tracker.members[position].canUse(commit: log.committed) {
            // The follower may lack the latest commit index. Send it before the next heartbeat.
            sendAppend(to: position, evenIfEmpty: true)
        }
        if isOwn { return }
        // The window has space again, so send as many messages as fit.
        if !settings.batchesAppends { while sendAppend(to: position, evenIfEmpty: false) {} }
        if message.from == transferee, tracker.members[position].match == log.lastIndex {
            sendTimeoutNow(to: transferee)
        }
    }

    /// Moves `next` back to where the logs may match. This needs at most one probe for each term in
    /// the leader's log.
    private mutating func handleRejection(_ message: Message, from position: Int) {
        var hint = message.rejectHint
        if message.logTerm > .zero {
            // The follower's term at the hint is an upper bound for its earlier terms, so local
            // entries with a higher term cannot match.
            hint = log.possibleMatch(upTo: hint, term: message.logTerm).index
        }
        guard tracker.members[position].reject(message.index, hint: hint) else { return }
        if tracker.members[position].state == .replicate {
            tracker.members[position].inflight.narrow()
            tracker.members[position].becomeProbe()
        }
        sendAppend(to: position, evenIfEmpty: true)
    }

    mutating func handleHeartbeatResponse(_ message: Message, from position: Int) {
        tracker.members[position].isRecentlyActive = true
        if settings.repeatsSnapshots, tracker.members[position].state == .snapshot {
            report(.snapshotFailed(message.from))
        }
        tracker.members[position].isFlowPaused = false
        takeConfirmation(message, from: position)
        // If the window is full, an empty append detects lost messages. A probing follower that has
        // all entries also needs one to leave the probe state.
        if tracker.members[position].match < log.lastIndex
            || tracker.members[position].state == .probe
        {
            sendAppend(to: position, evenIfEmpty: true)
        }
        confirmReads(message)
    }

    /// Commits the highest index that a quorum has stored, if its entry is from the current term
    /// (Raft paper, section 5.4.2). Returns whether the commit index advanced.
    mutating func advanceCommit() -> Bool {
        let index = tracker.committed()
        guard index > log.committed, index <= log.lastIndex else { return false }
        #if PLANTED_BUGS
        if PlantedBug.oldTermCommitted.isActive {
            log.commit(to: index)
            return true
        }
        #endif
        guard log.matches(EntryID(term: term, index: index)) else { return false }
        log.commit(to: index)
        return true
    }
}
