import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import Primitives
import Projections
import Raft

/// Applies committed entries to the state store, handles Raft role changes and adds entries to the
/// log batch.
extension PartitionReplica {
    /// Applies committed, locally durable entries and responds to the commands that produced them.
    mutating func apply(
        _ task: ApplyTask,
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws {
        for entry in task.entries {
            try apply(entry, reading, into: &output)
        }
        if let last = task.entries.last {
            precondition(last.index >= applied, "the applied index moved backwards")
            applied = last.index
            raft.applied(upTo: last.index, bytes: task.bytes)
            output.appliedEntries += task.entries.count
            releaseReads(&output)
            releaseRepeats(reading, &output)
        }
    }

    /// Moves the applied rows into the iteration's batch. Returns whether there were any.
    mutating func flushRows(_ output: inout SchedulerOutput) -> Bool {
        assertInvariants()
        guard projector.hasBatch || snapshotting.cut != nil else { return false }
        let (rows, later) = projector.takeBatch()
        var changes = later
        if let cut = snapshotting.cut.take() {
            output.snapshotCuts.append(SnapshotCut(partition: id, index: cut.index, rows: cut.rows))
            changes = cut.changes + changes
        }
        output.state.append(rows)
        output.applied.append(
            AppliedChanges(
                partition: id,
                applied: projector.applied?.index ?? applied,
                changes: changes
            )
        )
        return true
    }

    /// Checks what must hold at the end of every iteration, in builds with assertions.
    private func assertInvariants() {
        assert(visible <= applied, "partition \(id) shows entries that it has not applied")
        assert(applied <= raft.commitIndex, "partition \(id) has applied uncommitted entries")
        assert(
            pending.keys.allSatisfy { $0 > applied },
            "partition \(id) has applied a command without responding to it"
        )
        assert(
            reads.allSatisfy { $0.index > applied },
            "partition \(id) holds back a read whose index is applied"
        )
        assert(
            leaderTerm != nil || pending.isEmpty && locallyProposed.isEmpty && deferred.isEmpty,
            "a follower of partition \(id) holds commands"
        )
        assert(leaderTerm != nil || held.isEmpty, "a follower of partition \(id) holds writes")
        assert(hasOutbox || !isReady, "the leader of partition \(id) decides without its outbox")
    }

    /// Handles a change of Raft role. A leader starts deciding once its state store contains the
    /// first entry of its term.
    ///
    /// The method compares terms, not roles. A replica that lost and regained leadership since the
    /// last call leads in a new term, and its decisions from the old term may be lost.
    ///
    /// The leader's own node also voted for it, so the leader adopts that node's clock floor.
    mutating func noteRole(_ floor: HybridTimestamp, _ output: inout SchedulerOutput) throws {
        let term = raft.isLeader ? raft.term : nil
        guard term != leaderTerm else { return }
        if leaderTerm != nil { stepDown(&output) }
        guard let term else { return }
        leaderTerm = term
        clock.observe(floor)
        // Nothing has been proposed in this term yet, so its last entry is its first.
        try beginLeading()
    }

    /// Adds an append task to the log batch. Returns whether it added rows; a commit index alone is
    /// not written.
    mutating func write(_ task: AppendTask, into log: inout LogBatch) throws -> Bool {
        let before = log.rows.count
        try raft.reader.write(task, replica: raft.id, into: &log.rows)
        if task.snapshot != nil { writeInstallation(into: &log) }
        // The next leader must use timestamps after the last entry, whether or not that entry is
        // applied.
        clock.observe(raft.reader.log.tail.clock)
        if task.mustSync { log.mustSync = true }
        guard log.rows.count > before else { return false }
        log.entries += task.entries.count
        log.watermarks.append(raft.reader.log.watermarkEntry)
        return true
    }

    /// Handles an append that has become durable, along with all earlier ones, and releases the
    /// messages that depend on it. Granted votes carry the node's clock floor.
    mutating func finish(
        _ append: UnsyncedAppend,
        _ floor: HybridTimestamp,
        _ output: inout SchedulerOutput
    ) {
        raft.reader.log.markDurable(append.tail)
        raft.appended(append.acknowledgement)
        if installation != nil { finishInstallation(append, &output) }
        for var response in append.responses {
            if response.kind == .voteResponse, !response.rejects { response.clock = floor }
            output.messages.append((id, response))
        }
    }

    private mutating func apply(
        _ entry: Entry,
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws {
        assert(
            entry.index <= raft.commitIndex,
            "entry \(entry.index) of partition \(id) was applied before it was committed"
        )
        let input: ApplyInput
        if let made = locallyProposed.removeValue(forKey: entry.index), made.term == entry.term {
            input = ApplyInput(made.facts, at: entry.id, clock: made.clock)
            assert(
                (try? decode(entry))?.facts == made.facts,
                "followers would decode other facts from entry \(entry.index) of partition \(id)"
            )
        } else {
            input = try decode(entry)
        }
        let before = projector.changes.count
        try prepareRowHash(of: input)
        if let group = try projector.apply(input) {
            adopt(group.members, restarted: input.restart?.number)
            mustStoreCommit = true
        }
        comparison.history?.append(projector.entryHash)
        settle(entry, changesFrom: before, reading, &output)
        noteForSnapshots(entry, facts: input.facts)
    }

    private func decode(_ entry: Entry) throws -> ApplyInput {
        let record = try LogEntry(entry, of: id, after: projector.applied?.clock ?? .zero)
        return try ApplyInput(record, of: id, for: release)
    }

    private mutating func settle(
        _ entry: Entry,
        changesFrom before: Int,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) {
        var enqueued: Set<OutboxSlot> = []
        for change in projector.changes[before...] {
            switch change {
            case .outbox(let target, let sequence, let message):
                guard hasOutbox else { continue }
                let slot = OutboxSlot(target: target, sequence: sequence)
                let isAwaited = outbox.add(slot, message, of: pending[entry.index]?.account)
                if isAwaited { enqueued.insert(slot) }
            case .delayedEvent(let event, let timing):
                delayTimers?.set(event, timing, at: reading.tick)
            case .keyBlock:
                keyBlockApplied = true
            default: break
            }
        }
        guard let one = pending.removeValue(forKey: entry.index) else { return }
        if let origin = one.origin {
            if one.term == entry.term {
                settled(origin, &output)
            } else {
                refused(origin, &output)
            }
        }
        for token in one.tokens {
            guard one.term == entry.term else {
                respond(
                    token,
                    .unavailable("a new leader overwrote the uncommitted log entry"),
                    &output
                )
                continue
            }
            let pendingResult = PropagatingResult(
                token: token,
                result: one.result,
                index: entry.index,
                waitingFor: enqueued,
                sinceTick: reading.tick
            )
            respondOncePropagated(pendingResult, &output)
        }
    }

    mutating func releaseReads(_ output: inout SchedulerOutput) {
        guard !reads.isEmpty else { return }
        for read in reads where read.index <= applied {
            output.responses.append(.read(token: read.token, applied))
        }
        reads.removeAll { $0.index <= applied }
    }

    /// Records that a target has applied a message and all earlier ones, and releases the results
    /// that waited for them.
    mutating func delivered(_ slot: OutboxSlot, _ output: inout SchedulerOutput) {
        // An acknowledgement from another term does not apply to this term's queues.
        guard hasOutbox else { return }
        outbox.applied(slot)
        guard !propagating.isEmpty else { return }
        for index in propagating.indices {
            // Messages are applied in order, so this one implies all earlier ones.
            propagating[index].waitingFor = propagating[index].waitingFor.filter {
                $0.target != slot.target || $0.sequence > slot.sequence
            }
        }
        for one in propagating where one.waitingFor.isEmpty {
            respond(one.token, .completed(one.result, one.index), &output)
        }
        propagating.removeAll { $0.waitingFor.isEmpty }
    }

    /// Releases the results that have waited too long for other partitions. The change itself is
    /// already committed.
    mutating func releaseLate(_ tick: UInt64, after ticks: UInt64, _ output: inout SchedulerOutput)
    {
        for one in propagating where tick - one.sinceTick >= ticks {
            respond(one.token, .completed(one.result, one.index), &output)
        }
        propagating.removeAll { tick - $0.sinceTick >= ticks }
    }
}
