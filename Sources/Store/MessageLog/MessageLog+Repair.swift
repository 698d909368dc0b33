internal import Encryption
package import KeyValue
package import Primitives

/// The identity of a log as given by its hard state and first entry, which is written again if
/// those were lost.
package struct LogIdentity: Sendable {
    package var replica: ReplicaID
    /// The body of the first entry (`timelineStarted`), from which a replay obtains the initial
    /// membership.
    package var beginning: [UInt8]

    package init(replica: ReplicaID, beginning: [UInt8]) {
        self.replica = replica
        self.beginning = beginning
    }
}

extension MessageLog {
    /// Replaces corrupt entries with copies from a peer. The copies must match the hash chain both
    /// before and after them.
    ///
    /// - Parameter copies: Committed entries with consecutive indexes.
    /// - Throws: `LogError.refused` if the copies do not match the chain.
    package mutating func repair(
        with copies: [LogEntry],
        into batch: inout WriteBatch
    ) throws(LogError) {
        guard let first = copies.first, let last = copies.last else { return }
        try check(first.index)
        try check(last.index)
        guard last.index <= durableIndex else { throw .refused("the log is not durable yet") }
        var before = try tail(at: first.index.previous)
        for copy in copies {
            precondition(copy.index == before.index.next, "the repair entries are not consecutive")
            guard !copy.isBlank else {
                throw .refused("a placeholder entry cannot repair a corrupt entry")
            }
            let (row, chain) = StoredRow.encode(
                RecordHeader(copy, in: partition),
                after: before.chain,
                body: copy.body
            )
            let key = LogKeys.record(partition, copy.index)
            batch.put(key, row, in: LogFamilies.records)
            before = LogTail(index: copy.index, term: copy.term, clock: copy.clock, chain: chain)
        }
        // The chain value at the end of the log is known. Elsewhere the next entry confirms it,
        // because that entry's chain value is a hash over the previous one.
        if last.index == tail.index {
            guard before.chain == tail.chain else { throw chainMismatch(first.index) }
        } else {
            let next = try storedRow(at: last.index.next)
            guard before.chain.chained(with: next.headerBytes[...]) == next.chain else {
                throw chainMismatch(first.index)
            }
        }
        // Peers send only committed entries. The commit index may have been lost together with the
        // corrupt entries.
        if last.index > committed {
            noteCommitted(last.index)
            putHardState(into: &batch)
        }
        removeCorruptIndexes(into: &batch) { first.index <= $0 && $0 <= last.index }
    }

    private func chainMismatch(_ index: LogIndex) -> LogError {
        .refused("the copies starting at log entry \(index) do not match the hash chain")
    }

    /// Accepts the permanent loss of a range of entries (`warbler log accept-loss`). Blank entries
    /// replace them, a loss notice is appended, and the partition continues from there.
    ///
    /// - Parameter lost: A range inside the log, or one that starts directly after its end and
    ///   extends to the last acknowledged index in the watermark, so that no index is ever reused.
    ///   Nil if acknowledged state was lost but no entry is known to be missing, in which case only
    ///   the notice is written.
    /// - Parameter acknowledged: The hard state in the watermark, if it is ahead of the stored one.
    /// - Parameter term: The term of the notice, at least that of the last entry. If the end of the
    ///   log was lost, it must exceed the watermark's term, because a vote may have been lost too.
    /// - Parameter clock: The timestamp of the notice, later than that of the last entry.
    /// - Parameter identity: The identity of the log, in case the rows that define it were lost.
    /// - Parameter batchBytesMax: The size above which a batch is passed to `writeBatch`, which
    ///   makes it durable before returning. The acceptance is recorded in the last batch, `batch`,
    ///   so an earlier crash leaves rows that count as an unaccepted loss.
    @discardableResult
    package mutating func acceptLoss(
        of lost: ClosedRange<LogIndex>?,
        acknowledged: LogHardState? = nil,
        term: Term,
        clock: HybridTimestamp,
        reason: String,
        identity: LogIdentity? = nil,
        into batch: inout WriteBatch,
        batchBytesMax: Int = .max,
        writeBatch: (WriteBatch) throws -> Void = { _ in }
    ) throws -> LogTail {
        if let lost {
            guard lost.lowerBound >= firstIndex, lost.lowerBound <= lastIndex.next else {
                throw LogError.refused("the lost range must be within the log or start at its end")
            }
        }
        guard term >= tail.term, clock > tail.clock else {
            throw LogError.refused(
                "the entry that records a loss must directly follow the last log entry"
            )
        }
        guard durableIndex == lastIndex else {
            throw LogError.refused("the log is not durable yet")
        }
        // Any rows after the end are remnants of a corrupt end.
        removeRows(from: lastIndex.next, into: &batch)
        hardState.cuts = max(hardState.cuts, acknowledged?.cuts ?? 0) + 1
        hardState.replica = max(
            hardState.replica,
            acknowledged?.replica ?? .none,
            identity?.replica ?? .none
        )
        if term > hardState.term {
            hardState.term = term
            hardState.vote = .none
        }
        if let lost {
            try replaceLostRange(lost, identity, into: &batch, batchBytesMax, writeBatch)
        }
        // This belongs in the last batch, because until then the watermark must still reveal what
        // is missing.
        putHardState(into: &batch)
        let notice = LossNotice(
            first: lost?.lowerBound ?? tail.index.next,
            last: lost?.upperBound ?? tail.index,
            reason: reason
        )
        write(
            LogEntry(
                term: term,
                index: tail.index.next,
                kind: .lossAccepted,
                clock: clock,
                body: notice.encoded
            ),
            into: &batch
        )
        return tail
    }

    /// Returns the entry that replaces the lost entry after `before`.
    private func placeholder(following before: LogTail, _ identity: LogIdentity?) -> LogEntry {
        let index = before.index.next
        // A Raft snapshot contains the membership of its partition.
        let isBeginning = index == firstIndex && (base.index == .zero || partition == .keys)
        let beginning = isBeginning ? identity?.beginning : nil
        return LogEntry(
            term: before.term,
            index: index,
            kind: beginning == nil ? .lost : .timelineStarted,
            clock: before.clock,
            body: beginning ?? []
        )
    }

    private mutating func replaceLostRange(
        _ lost: ClosedRange<LogIndex>,
        _ identity: LogIdentity?,
        into batch: inout WriteBatch,
        _ batchBytesMax: Int,
        _ writeBatch: (WriteBatch) throws -> Void
    ) throws {
        let inside = lost.lowerBound <= lastIndex
        if inside {
            let range = lost.lowerBound...min(lost.upperBound, lastIndex)
            try blankOut(range, identity, into: &batch, batchBytesMax, writeBatch)
        }
        while tail.index < lost.upperBound {
            if batch.byteSize > batchBytesMax {
                try writeBatch(batch)
                batch = WriteBatch()
                markDurable(tail)
            }
            write(placeholder(following: tail, identity), into: &batch)
        }
        let anchor = inside ? try anchor(following: lost.upperBound) : nil
        let loss = AcceptedLoss(first: lost.lowerBound, last: lost.upperBound, anchor: anchor)
        losses.append(loss)
        removeCorruptIndexes(into: &batch, where: lost.contains)
        batch.put(
            LogKeys.meta(partition, .loss, loss.first),
            loss.row,
            in: LogFamilies.meta
        )
    }

    /// Overwrites a corrupt range with entries of kind `lost`, which continue the preceding hash
    /// chain. Later entries keep their chain values and are verified through the anchor of the
    /// loss.
    private mutating func blankOut(
        _ range: ClosedRange<LogIndex>,
        _ identity: LogIdentity?,
        into batch: inout WriteBatch,
        _ batchBytesMax: Int,
        _ writeBatch: (WriteBatch) throws -> Void
    ) throws {
        var before = try tail(at: range.lowerBound.previous)
        // If the range reaches the end of the log, the new rows become the new end.
        let replacesEnd = range.upperBound == lastIndex
        cache.removeAll()
        while before.index < range.upperBound {
            if batch.byteSize > batchBytesMax {
                try writeBatch(batch)
                batch = WriteBatch()
            }
            let entry = placeholder(following: before, identity)
            let (row, chain) = StoredRow.encode(
                RecordHeader(entry, in: partition),
                after: before.chain,
                body: entry.body
            )
            let key = LogKeys.record(partition, entry.index)
            batch.put(key, row, in: LogFamilies.records)
            before = LogTail(
                index: entry.index,
                term: entry.term,
                clock: entry.clock,
                chain: chain
            )
        }
        if replacesEnd { tail = before }
    }

    private func anchor(following index: LogIndex) throws(LogError) -> Digest? {
        guard index < lastIndex else { return nil }
        let row = try storedRow(at: index.next)
        return Digest(of: (row.headerBytes + row.chain.bytes)[...])
    }
}
