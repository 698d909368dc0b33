import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import Primitives
import Projections
import Raft

extension PartitionReplica {
    /// Folds committed, locally durable entries and answers the commands behind them.
    mutating func apply(_ task: ApplyTask, _ moment: Moment, into output: inout HostOutput) throws {
        for entry in task.entries {
            try apply(entry, moment, into: &output)
        }
        if let last = task.entries.last {
            precondition(last.index >= applied, "applied never goes back")
            applied = last.index
            raft.applied(upTo: last.index, bytes: task.bytes)
            output.appliedEntries += task.entries.count
            releaseReads(&output)
            releaseRepeats(moment, &output)
        }
    }

    /// Whoever is no member any more may be switched off for good. A start must not wait for their votes: so
    /// the disk is told at once that the change is committed.
    mutating func storeMembers(into log: inout LogBatch) {
        guard hasNewMembers else { return }
        hasNewMembers = false
        if raft.reader.log.storeCommitted(into: &log.rows) { log.mustSync = true }
    }

    /// Moves folded rows into the turn's batch. Returns whether there were any.
    mutating func flushRows(_ output: inout HostOutput) -> Bool {
        let (rows, changes) = folder.takeBatch()
        guard !rows.isEmpty else { return false }
        output.state.append(rows)
        output.applied.append(
            AppliedChanges(
                partition: id,
                applied: folder.applied?.index ?? applied,
                changes: changes
            )
        )
        return true
    }

    /// Takes note of a new role. A leader decides once its rows hold the first entry of its term.
    ///
    /// The term tells, not the role: who lost the lead and won it again since the last look leads
    /// in another term, and what it decided in the old one may be gone.
    ///
    /// Its own node voted for it too, and so handed it its clock floor.
    mutating func noteRole(_ floor: HybridTimestamp, _ output: inout HostOutput) throws {
        let term = raft.isLeader ? raft.term : nil
        guard term != leadsIn else { return }
        if leadsIn != nil { stepDown(&output) }
        guard let term else { return }
        leadsIn = term
        clock.observe(floor)
        // Nothing was proposed in this term yet: its last entry is its first.
        try beginLeading()
    }

    /// Returns whether the disk has to be told anything: a commit index alone is not written.
    mutating func write(_ task: AppendTask, into log: inout LogBatch) throws -> Bool {
        let before = log.rows.count
        try raft.reader.write(task, replica: raft.id, into: &log.rows)
        // Whoever leads next stamps above the last record, applied or not.
        clock.observe(raft.reader.log.tail.clock)
        if task.mustSync { log.mustSync = true }
        guard log.rows.count > before else { return false }
        log.entries += task.entries.count
        log.marks.append(raft.reader.log.markEntry)
        return true
    }

    /// The disk has what was appended, and all before it: what rests on it may leave, votes with
    /// the node's clock floor.
    mutating func finish(
        _ append: UnsyncedAppend,
        _ floor: HybridTimestamp,
        _ output: inout HostOutput
    ) {
        raft.reader.log.markDurable(append.tail)
        raft.appended(append.acknowledgement)
        for var response in append.responses {
            if response.kind == .voteResponse, !response.rejects { response.clock = floor }
            output.messages.append((id, response))
        }
    }

    private mutating func apply(
        _ entry: Entry,
        _ moment: Moment,
        into output: inout HostOutput
    ) throws {
        let input: FoldInput
        if let made = madeHere.removeValue(forKey: entry.index), made.term == entry.term {
            input = FoldInput(made.facts, at: entry.id, clock: made.clock)
        } else {
            input = try decode(entry)
        }
        let before = folder.changes.count
        if let group = try folder.fold(input) {
            raft.adopt(group.members)
            raft.reader.configuration = group.members
            hasNewMembers = true
        }
        settle(entry, changesFrom: before, moment, &output)
    }

    private func decode(_ entry: Entry) throws -> FoldInput {
        do throws(DecodeError) {
            return try FoldInput(LogEntry(entry, after: folder.applied?.clock ?? .zero))
        } catch {
            guard entry.kind != .normal else { throw error }
            throw UnreadableChange(partition: id, index: entry.index, reason: error)
        }
    }

    private mutating func settle(
        _ entry: Entry,
        changesFrom before: Int,
        _ moment: Moment,
        _ output: inout HostOutput
    ) {
        var told: Set<OutboxSlot> = []
        for change in folder.changes[before...] {
            switch change {
            case .outbox(let target, let sequence, let message):
                guard hasOutbox else { continue }
                outbox.add(target, sequence, message)
                told.insert(OutboxSlot(target: target, sequence: sequence))
            case .keyBlock:
                keyBlockFolded = true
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
                answer(
                    token,
                    .unavailable("a new leader overwrote the uncommitted log entry"),
                    &output
                )
                continue
            }
            let spread = SpreadingAnswer(
                token: token,
                answer: one.answer,
                index: entry.index,
                waitingFor: told,
                sinceTick: moment.tick
            )
            answerOnceSpread(spread, &output)
        }
    }

    mutating func releaseReads(_ output: inout HostOutput) {
        guard !reads.isEmpty else { return }
        for read in reads where read.index <= applied {
            output.answers.append(.read(token: read.token, applied))
        }
        reads.removeAll { $0.index <= applied }
    }

    /// A target has folded a message, and those before it: whoever waited for it may be answered.
    mutating func delivered(_ slot: OutboxSlot, _ output: inout HostOutput) {
        // What is known of it from another term says nothing of the queues of this one.
        guard hasOutbox else { return }
        outbox.folded(slot)
        guard !spreading.isEmpty else { return }
        for index in spreading.indices {
            // In order: with this one, all before it.
            spreading[index].waitingFor = spreading[index].waitingFor.filter {
                $0.target != slot.target || $0.sequence > slot.sequence
            }
        }
        for one in spreading where one.waitingFor.isEmpty {
            answer(one.token, .answered(one.answer, one.index), &output)
        }
        spreading.removeAll { $0.waitingFor.isEmpty }
    }

    /// Answers what waited long enough for other partitions: the change itself is recorded.
    mutating func releaseLate(_ tick: UInt64, after ticks: UInt64, _ output: inout HostOutput) {
        for one in spreading where tick - one.sinceTick >= ticks {
            answer(one.token, .answered(one.answer, one.index), &output)
        }
        spreading.removeAll { tick - $0.sinceTick >= ticks }
    }
}
