package import KeyValue
package import Primitives

/// The limits of one partition's log.
package struct MessageLogSettings: Sendable {
    /// The bytes of recent entries to keep in memory, in addition to entries that are not durable
    /// yet.
    package var cacheBytesMax = 4 << 20
    /// The number of entries at the end of the log that are verified at startup.
    package var recoveryEntries = 1_000

    package init() {}
}

/// The hash-chained Raft log of one partition on one node. It supports appending, reading,
/// verifying and truncating.
///
/// The Raft scheduler owns this value. Changes are visible immediately, and are added to a batch
/// that the scheduler passes to the storage thread. A vote or acknowledgement that depends on them
/// may be sent only after `markDurable` reports that they are on disk.
///
/// Every batch must be written, in order. After a failed write the value must be discarded.
package struct MessageLog: Sendable {
    package let partition: PartitionID
    let store: any KeyValueReader
    let settings: MessageLogSettings
    /// The entry that precedes the log. `firstIndex` is the next index.
    package internal(set) var base: LogTail
    package internal(set) var tail: LogTail
    /// The last index known to be durable.
    package internal(set) var durableIndex: LogIndex
    package internal(set) var hardState: LogHardState
    /// The highest index known to be committed. It is stored with every append, so a disk that
    /// holds a membership change also records all earlier changes as committed.
    package internal(set) var committed: LogIndex
    /// The commit index in the stored hard state row.
    private var storedCommitted: LogIndex
    package internal(set) var losses: [AcceptedLoss]
    /// The known corrupt entries before the end of the log, in order.
    package internal(set) var corruptIndexes: [LogIndex] = []
    /// The corrupt ranges that are stored so that they survive a restart.
    var storedCorruptRanges: [ClosedRange<LogIndex>] = []
    var cache: EntryCache

    init(
        partition: PartitionID,
        store: any KeyValueReader,
        settings: MessageLogSettings,
        base: LogTail,
        tail: LogTail,
        hardState: HardStateRow,
        losses: [AcceptedLoss]
    ) {
        self.partition = partition
        self.store = store
        self.settings = settings
        self.base = base
        self.tail = tail
        self.hardState = hardState.hardState
        committed = hardState.committed
        storedCommitted = hardState.committed
        self.losses = losses
        durableIndex = tail.index
        cache = EntryCache(byteSizeMax: settings.cacheBytesMax)
    }

    package var firstIndex: LogIndex { base.index.next }
    /// The index of the last entry, or `firstIndex - 1` if the log is empty.
    package var lastIndex: LogIndex { tail.index }
    package var lastTerm: Term { tail.term }
    package var isEmpty: Bool { tail.index == base.index }

    /// Appends entries with consecutive indexes. If the first index is inside the log, the log is
    /// truncated there first and the hash chain continues from the preceding entry.
    ///
    /// - Throws: Only if the entry before the truncation point cannot be read. The log is then
    ///   unchanged.
    @discardableResult
    package mutating func append(
        _ entries: [LogEntry],
        into batch: inout WriteBatch
    ) throws(LogError) -> LogTail {
        guard let first = entries.first else { return tail }
        precondition(first.index <= tail.index.next, "the append would leave a gap in the log")
        precondition(first.index > base.index, "the append would rewrite a truncated entry")
        if first.index <= tail.index { try cut(from: first.index, into: &batch) }
        for entry in entries { write(entry, into: &batch) }
        precondition(committed <= tail.index, "the commit index is beyond the end of the log")
        if committed != storedCommitted { putHardState(into: &batch) }
        cache.shrink(durable: durableIndex)
        return tail
    }

    /// Raises the commit index to `index`. The next append stores it.
    package mutating func noteCommitted(_ index: LogIndex) { committed = max(committed, index) }

    /// Stores the commit index when no append will do so. Returns whether there is anything to
    /// sync.
    package mutating func storeCommitted(into batch: inout WriteBatch) -> Bool {
        guard committed != storedCommitted else { return false }
        putHardState(into: &batch)
        return true
    }

    /// Stores the term, vote and replica ID if they have changed. Returns whether there is anything
    /// to sync.
    @discardableResult
    package mutating func setHardState(
        term: Term,
        vote: ReplicaID,
        replica: ReplicaID? = nil,
        into batch: inout WriteBatch
    ) -> Bool {
        precondition(term >= hardState.term, "the term moved backwards")
        var changed = hardState
        changed.term = term
        changed.vote = vote
        if let replica { changed.replica = replica }
        guard changed != hardState else { return false }
        hardState = changed
        putHardState(into: &batch)
        return true
    }

    /// Records that the log is durable up to `synced`, the tail after the last `append` whose batch
    /// was written.
    ///
    /// The call is ignored if that entry has since been truncated, because the batch with its
    /// replacement is still in flight.
    package mutating func markDurable(_ synced: LogTail) {
        guard synced.index > durableIndex, synced.index <= tail.index else { return }
        // All entries that are not durable are cached, so this does not read the store.
        let stored = synced.index == tail.index ? tail.chain : cache.chain(at: synced.index)
        guard stored == synced.chain else { return }
        durableIndex = synced.index
        cache.shrink(durable: durableIndex)
    }

    /// Replaces the whole log with an empty one that continues after `tail`, as when a snapshot is
    /// installed.
    package mutating func reset(to tail: LogTail, into batch: inout WriteBatch) {
        removeRows(from: .zero, into: &batch)
        for loss in losses {
            batch.delete(LogKeys.meta(partition, .loss, loss.first), in: LogFamilies.meta)
        }
        losses = []
        removeCorruptIndexes(into: &batch) { _ in true }
        hardState.cuts += 1
        committed = max(committed, tail.index)
        putHardState(into: &batch)
        base = tail
        putBase(into: &batch)
        self.tail = tail
        durableIndex = tail.index
        cache.removeAll()
    }

    // MARK: writing

    mutating func write(_ entry: LogEntry, into batch: inout WriteBatch) {
        precondition(entry.index == tail.index.next, "the append would leave a gap in the log")
        precondition(entry.term >= tail.term, "the entry's term is lower than its predecessor's")
        let header = RecordHeader(entry, in: partition)
        let key = LogKeys.record(partition, entry.index)
        let (row, chain) = StoredRow.encode(header, after: tail.chain, body: entry.body)
        batch.put(key, row, in: LogFamilies.records)
        tail = LogTail(index: entry.index, term: entry.term, clock: entry.clock, chain: chain)
        cache.append(entry, chain: chain)
    }

    private mutating func cut(
        from index: LogIndex,
        into batch: inout WriteBatch
    ) throws(LogError) {
        let before = try tail(at: index.previous)
        removeRows(from: index, into: &batch)
        hardState.cuts += 1
        putHardState(into: &batch)
        tail = before
        durableIndex = min(durableIndex, before.index)
        cache.cut(from: index)
        for loss in losses where loss.first >= index {
            batch.delete(LogKeys.meta(partition, .loss, loss.first), in: LogFamilies.meta)
        }
        losses.removeAll { $0.first >= index }
        removeCorruptIndexes(into: &batch) { $0 >= index }
    }

    func removeRows(
        from first: LogIndex,
        through last: LogIndex = LogIndex(UInt64.max - 1),
        into batch: inout WriteBatch
    ) {
        let lower = LogKeys.record(partition, first)
        let upper = LogKeys.record(partition, last.next)
        batch.deleteRange(from: lower, to: upper, in: LogFamilies.records)
    }

    mutating func putHardState(into batch: inout WriteBatch) {
        #if PLANTED_BUGS
        if PlantedBug.commitNotStored.isActive {
            let row = HardStateRow(hardState, committed: .zero)
            batch.put(LogKeys.meta(partition, .hardState), row.encoded, in: LogFamilies.meta)
            return
        }
        #endif
        let row = HardStateRow(hardState, committed: committed)
        batch.put(LogKeys.meta(partition, .hardState), row.encoded, in: LogFamilies.meta)
        storedCommitted = committed
    }

    func putBase(into batch: inout WriteBatch) {
        batch.put(LogKeys.meta(partition, .base), base.row, in: LogFamilies.meta)
    }
}
