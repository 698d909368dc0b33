import Primitives

/// Passes pending output to the caller as a `Ready`, and records which entries the caller has
/// stored and applied.
extension RaftCore {
    /// Whether `takeReady()` would return anything.
    var hasReady: Bool { mutating get { hasPendingOutput } }

    private var hasPendingOutput: Bool {
        if hasPendingAppends || !catchUps.isEmpty { return true }
        if !messages.isEmpty || !messagesAfterAppend.isEmpty || !ownAfterAppend.isEmpty {
            return true
        }
        if log.unstable.hasNext || log.unstable.hasNextSnapshot { return true }
        if log.hasNextCommitted(allowUnstable: !settings.asyncWrites) { return true }
        if softState != lastSoftState || hardState != lastHardState { return true }
        return needsReadHeartbeat || !readStates.isEmpty || !droppedReads.isEmpty
    }

    /// Returns all output that is pending since the last call. The caller must process all of it.
    mutating func takeReady() -> Ready {
        sendReadHeartbeats()
        sendPendingAppends()
        var soft: SoftState?
        if softState != lastSoftState {
            lastSoftState = softState
            soft = lastSoftState
        }
        let entries = log.unstable.hasNext ? log.unstable.nextEntries() : []
        let current = hardState
        let mustSync =
            !entries.isEmpty || current.term != lastHardState.term
            || current.vote != lastHardState.vote
        var hard: HardState?
        if current != lastHardState {
            lastHardState = current
            hard = current
        }
        var append = takeAppendTask(entries, hardState: hard, sync: mustSync)
        let apply = takeApplyTask()
        if !settings.asyncWrites { deferUntilAdvance(&append, apply) }
        let ready = Ready(
            softState: soft,
            hardState: hard,
            mustSync: mustSync,
            readStates: readStates,
            droppedReads: droppedReads,
            append: append,
            apply: apply,
            messages: messages,
            catchUps: catchUps
        )
        catchUps = []
        readStates = []
        droppedReads = []
        messages = []
        return ready
    }

    private mutating func takeAppendTask(
        _ entries: [Entry],
        hardState: HardState?,
        sync: Bool
    ) -> AppendTask? {
        let snapshot = log.unstable.hasNextSnapshot ? log.unstable.snapshot : nil
        guard
            !entries.isEmpty || hardState != nil || snapshot != nil
                || !messagesAfterAppend.isEmpty || !ownAfterAppend.isEmpty
        else { return nil }
        precondition(
            entries.isEmpty || snapshot == nil || entries[0].index == snapshot!.index.next,
            "the entries do not follow their snapshot"
        )
        var own: [Message] = []
        var responses: [Message] = []
        swap(&own, &ownAfterAppend)
        swap(&responses, &messagesAfterAppend)
        // Every task created while entries are unstable carries the log position, not only the task
        // with those entries. A position from an earlier term is ignored, so one from this term
        // must follow.
        let acknowledgement = AppendAck(
            ownResponses: own,
            term: term,
            last: log.unstable.isEmpty ? nil : log.last,
            snapshot: snapshot?.index
        )
        log.markInProgress()
        return AppendTask(
            entries: entries,
            hardState: hardState,
            snapshot: snapshot,
            mustSync: sync || snapshot != nil,
            responses: responses,
            acknowledgement: acknowledgement
        )
    }

    private mutating func takeApplyTask() -> ApplyTask? {
        let entries = log.takeCommitted(allowUnstable: !settings.asyncWrites)
        if entries.isEmpty { return nil }
        var bytes = 0
        for entry in entries { bytes += entry.payload.count }
        return ApplyTask(entries: entries, bytes: bytes)
    }

    /// In synchronous mode, moves the responses into `messages` and stores the acknowledgements for
    /// `advance()`.
    private mutating func deferUntilAdvance(_ append: inout AppendTask?, _ apply: ApplyTask?) {
        precondition(pendingAdvance == nil, "a second Ready was taken before advance()")
        if append == nil, apply == nil { return }
        if let task = append {
            messages.append(contentsOf: task.responses)
            append?.responses = []
        }
        let none = AppendAck(ownResponses: [], term: term, last: nil, snapshot: nil)
        pendingAdvance = (append?.acknowledgement ?? none, apply)
    }

    /// In synchronous mode, reports that the last `Ready` was fully processed.
    mutating func advance() {
        precondition(!settings.asyncWrites, "advance() was called with asynchronous writes")
        guard let (acknowledgement, apply) = pendingAdvance else { return }
        pendingAdvance = nil
        appended(acknowledgement)
        if let apply, let last = apply.entries.last {
            applied(upTo: last.index, bytes: apply.bytes)
        }
    }

    /// Reports that an append task and all earlier tasks are durable.
    mutating func appended(_ acknowledgement: AppendAck) {
        for response in acknowledgement.ownResponses {
            // The replica's own messages are always valid, and a stale one is ignored.
            try? handle(response)
        }
        // In a later term, other tasks may be about to overwrite the entries of this task.
        if acknowledgement.term == term, let last = acknowledgement.last {
            log.stable(to: last)
        }
        // A snapshot contains committed state, so its term does not matter.
        if let snapshot = acknowledgement.snapshot {
            log.stableSnapshot(at: snapshot)
            log.applied(snapshot: snapshot)
            leaveJointIfDue()
        }
    }

    /// Reports that the entries up to `index` were applied. `bytes` is their payload size, as given
    /// by the tasks. Tasks may be reported individually, together or in part.
    mutating func applied(upTo index: LogIndex, bytes: Int) {
        uncommittedBytes = max(0, uncommittedBytes - bytes)
        // A snapshot may already have advanced the applied index.
        guard index > log.applied else { return }
        log.applied(to: index, payloadBytes: bytes)
        leaveJointIfDue()
    }
}
