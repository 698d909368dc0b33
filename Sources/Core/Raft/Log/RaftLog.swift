import Primitives

/// The complete log of one replica: the stored part, read through `source`, and the unstable part
/// in memory.
///
/// Invariant: applied ≤ applying ≤ committed ≤ last.
struct RaftLog {
    private(set) var unstable: UnstableLog
    private(set) var lastIndex: LogIndex
    private(set) var committed: LogIndex
    /// The last index that was handed out to be applied.
    private(set) var applying: LogIndex
    private(set) var applied: LogIndex
    /// All entries in `lastRun.start ... lastIndex` have the term `lastRun.term`. This serves most
    /// term lookups without reading the store.
    private var lastRun: (term: Term, start: LogIndex)?
    private let maxApplyingBytes: Int
    private var applyingBytes = 0
    private var isApplyingPaused = false
    /// The last index that the caller allows to be applied.
    var applyLimit: LogIndex?
    /// The index of a corrupt entry that must be repaired before any later entry can be applied.
    private(set) var faultAt: LogIndex?
    /// The index of a corrupt entry that a follower needs.
    private(set) var missedAt: LogIndex?
    var source: LogSource

    init(source: LogSource, maxApplyingBytes: Int) {
        self.source = source
        self.maxApplyingBytes = maxApplyingBytes
        lastIndex = source.lastIndex
        let floor = source.firstIndex.previous
        precondition(floor <= lastIndex, "the stored log ends before its first index")
        unstable = UnstableLog(offset: lastIndex.next)
        committed = floor
        applying = floor
        applied = floor
        if case .term(let term) = source.term(at: lastIndex) { lastRun = (term, lastIndex) }
    }

    // MARK: Reading

    var firstIndex: LogIndex { unstable.snapshot.map { $0.index.next } ?? source.firstIndex }

    /// Returns whether `index`, which may be the end of the log, has not been compacted.
    func reaches(_ index: LogIndex) -> Bool { index >= unstable.offset || index >= firstIndex }

    var hasPendingSnapshot: Bool { unstable.snapshot != nil }

    var last: EntryID { EntryID(term: lastTerm, index: lastIndex) }

    var lastTerm: Term {
        if let lastRun { return lastRun.term }
        return knownTerm(at: lastIndex)
    }

    func term(at index: LogIndex) -> TermLookup {
        if let lastRun, index >= lastRun.start, index <= lastIndex { return .term(lastRun.term) }
        if let term = unstable.term(at: index) { return .term(term) }
        if index > lastIndex { return .unavailable }
        if index.next < firstIndex { return .compacted }
        return source.term(at: index)
    }

    /// Returns the term at `index`, or zero if it is unknown.
    func knownTerm(at index: LogIndex) -> Term {
        if case .term(let term) = term(at: index) { return term }
        return .zero
    }

    func matches(_ id: EntryID) -> Bool { term(at: id.index) == .term(id.term) }

    /// Returns whether a log that ends with `other` is at least as up to date as one that ends with
    /// `own`, as a vote requires (Raft paper, section 5.4.1).
    static func isUpToDate(_ other: EntryID, comparedTo own: EntryID) -> Bool {
        other.term > own.term || (other.term == own.term && other.index >= own.index)
    }

    /// Returns the entries from `index` onwards that fit in `maxBytes`, but at least one if any
    /// exists.
    func entries(from index: LogIndex, maxBytes: Int) throws(LogReadError) -> [Entry] {
        if index > lastIndex { return [] }
        return try entries(index..<lastIndex.next, maxBytes: maxBytes)
    }

    func entries(_ range: Range<LogIndex>, maxBytes: Int) throws(LogReadError) -> [Entry] {
        if range.isEmpty { return [] }
        precondition(
            range.upperBound <= lastIndex.next,
            "the range extends beyond the end of the log"
        )
        if range.lowerBound >= unstable.offset {
            let fitting = prefix(of: unstable.slice(range), maxBytes: maxBytes)
            // Return the whole array, so that messages and the disk write share one buffer.
            return fitting.count == unstable.entries.count ? unstable.entries : Array(fitting)
        }
        if range.lowerBound < firstIndex { throw .compacted }
        let cut = min(range.upperBound, unstable.offset)
        var found = try source.entries(range.lowerBound..<cut, maxBytes: maxBytes)
        precondition(
            found.first?.index == range.lowerBound,
            "the store returned the wrong range of entries"
        )
        guard cut < range.upperBound, found.last?.index.next == cut else { return found }
        let remainingBytes = maxBytes - found.reduce(0) { $0 + $1.byteSize }
        if remainingBytes <= 0 { return found }
        let rest = prefix(of: unstable.slice(cut..<range.upperBound), maxBytes: remainingBytes)
        if rest.count == 1, rest[rest.startIndex].byteSize > remainingBytes { return found }
        found.append(contentsOf: rest)
        return found
    }

    /// Returns the last entry at or before `index` whose term may be at most `term`. This is the
    /// best possible match with another log of which only one entry is known. The returned term is
    /// zero if it is unknown.
    func possibleMatch(upTo index: LogIndex, term: Term) -> EntryID {
        var index = index
        while index > .zero {
            guard case .term(let own) = self.term(at: index) else {
                return EntryID(term: .zero, index: index)
            }
            if own <= term { return EntryID(term: own, index: index) }
            index = index.previous
        }
        return .zero
    }

    // MARK: Appending

    /// Appends one entry at the end of a leader's log.
    mutating func append(_ entry: Entry) {
        precondition(entry.index == lastIndex.next, "the append would leave a gap in the log")
        unstable.append(entry)
        extendRun(with: entry)
        lastIndex = entry.index
    }

    /// Appends `entries` after `previous`, replacing conflicting entries. The entries must follow
    /// `previous` without a gap.
    ///
    /// - Returns: The last index that is now known to match the sender's log, or nil if this log
    ///   does not contain `previous`.
    mutating func append(
        _ entries: [Entry],
        after previous: EntryID
    ) -> LogIndex? {
        precondition(previous.index >= committed, "the append would replace a committed entry")
        guard matches(previous) else { return nil }
        // Logs that agree on an entry agree on all earlier entries. A corrupt entry therefore
        // matches the leader's if any later entry does, and the later entries, on which other
        // replicas rely, are kept.
        var firstUnreadable: Int?
        for (offset, entry) in entries.enumerated() {
            switch term(at: entry.index) {
            case .term(entry.term): firstUnreadable = nil
            case .faulty: firstUnreadable = firstUnreadable ?? offset
            case .term, .unavailable, .compacted:
                replace(with: entries[(firstUnreadable ?? offset)...])
                return lastIndex
            }
        }
        return previous.index.advanced(by: firstUnreadable ?? entries.count)
    }

    private mutating func replace(with entries: ArraySlice<Entry>) {
        let from = entries[entries.startIndex].index
        if let run = lastRun, from <= run.start {
            lastRun = nil
        }
        unstable.replace(with: entries)
        for entry in entries { extendRun(with: entry) }
        lastIndex = unstable.end.previous
    }

    private mutating func extendRun(with entry: Entry) {
        if let run = lastRun, run.term == entry.term { return }
        lastRun = (entry.term, entry.index)
    }

    mutating func restore(_ snapshot: SnapshotMetadata) {
        committed = snapshot.index
        lastIndex = snapshot.index
        lastRun = (snapshot.term, snapshot.index)
        unstable.restore(snapshot)
    }

    mutating func markInProgress() { unstable.markInProgress() }
    mutating func stable(to id: EntryID) { unstable.stable(to: id) }
    mutating func stableSnapshot(at index: LogIndex) { unstable.stableSnapshot(at: index) }

    // MARK: Committing and applying

    /// Advances the commit index. It never decreases.
    mutating func commit(to index: LogIndex) {
        guard index > committed else { return }
        precondition(index <= lastIndex, "the commit index is beyond the end of the log")
        committed = index
    }

    /// Restores the commit index and the applied index after a restart.
    mutating func recover(committed index: LogIndex, applied appliedIndex: LogIndex) {
        precondition(committed <= index && index <= lastIndex, "the commit index is out of range")
        committed = index
        if appliedIndex > applied {
            precondition(appliedIndex <= committed, "the applied index is beyond the commit index")
            applied = appliedIndex
            applying = appliedIndex
        }
    }

    /// Returns the last index that may be applied now.
    private func appliableEnd(allowUnstable: Bool) -> LogIndex {
        let end = min(committed, applyLimit ?? committed)
        return allowUnstable ? end : min(end, unstable.offset.previous)
    }

    func hasNextCommitted(allowUnstable: Bool) -> Bool {
        !isApplyingPaused && faultAt == nil && !hasPendingSnapshot
            && applying < appliableEnd(allowUnstable: allowUnstable)
    }

    /// Returns the next committed entries and marks them as being applied. Stops at a corrupt entry
    /// and stores its index in `faultAt`.
    mutating func takeCommitted(allowUnstable: Bool) -> [Entry] {
        guard hasNextCommitted(allowUnstable: allowUnstable) else { return [] }
        let end = appliableEnd(allowUnstable: allowUnstable)
        let remainingBytes = maxApplyingBytes - applyingBytes
        precondition(remainingBytes > 0, "entries were taken while applying was paused")
        let found = readable(applying.next..<end.next, maxBytes: remainingBytes)
        guard let last = found.last?.index else { return [] }
        applying = last
        applyingBytes += found.reduce(0) { $0 + $1.byteSize }
        isApplyingPaused = applyingBytes >= maxApplyingBytes || last < end
        return found
    }

    /// Returns the entries before the first corrupt one, whose index is stored in `faultAt`.
    private mutating func readable(_ range: Range<LogIndex>, maxBytes: Int) -> [Entry] {
        do {
            return try entries(range, maxBytes: maxBytes)
        } catch .faulty(let index) {
            faultAt = index
            guard index > range.lowerBound else { return [] }
            return (try? entries(range.lowerBound..<index, maxBytes: maxBytes)) ?? []
        } catch {
            // Unapplied entries must never be compacted, so treat this as corruption.
            faultAt = range.lowerBound
            return []
        }
    }

    /// Records that the entries up to `index`, with `payloadBytes` of payload in total, were
    /// applied.
    mutating func applied(to index: LogIndex, payloadBytes: Int) {
        precondition(applied <= index && index <= committed, "entries were applied out of order")
        let count = Int(index.raw - applied.raw)
        applied = index
        applying = max(applying, index)
        applyingBytes = max(0, applyingBytes - payloadBytes - count * Entry.overheadBytes)
        isApplyingPaused = applyingBytes >= maxApplyingBytes
    }

    /// Records that a snapshot moved the applied index past all entries handed out earlier. Those
    /// entries no longer count as in flight, whether they are reported later or were dropped.
    mutating func applied(snapshot index: LogIndex) {
        guard index > applied else { return }
        applied = index
        applying = max(applying, index)
        applyingBytes = 0
        isApplyingPaused = false
    }

    mutating func stopApplying(at index: LogIndex) { faultAt = index }

    /// Records that an entry which a follower needs could not be read.
    mutating func miss(_ index: LogIndex) { missedAt = index }

    /// Records that the corrupt entry was repaired.
    mutating func clearFault() {
        faultAt = nil
        missedAt = nil
    }
}
