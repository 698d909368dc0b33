import Primitives

/// The tail of the log that is not yet known to be durable: the entries from `offset` onwards, and
/// optionally a snapshot directly before them. Part of it may currently be being written.
struct UnstableLog: Sendable {
    private(set) var snapshot: SnapshotMetadata?
    private(set) var isSnapshotInProgress = false
    private(set) var entries: [Entry] = []
    /// The index of `entries[0]`. Stored entries at or after this index will be overwritten.
    private(set) var offset: LogIndex
    /// Entries before this index have been handed out to be written.
    private(set) var inProgressEnd: LogIndex

    init(offset: LogIndex) {
        self.offset = offset
        inProgressEnd = offset
    }

    var end: LogIndex { offset.advanced(by: entries.count) }
    var isEmpty: Bool { entries.isEmpty }
    var hasNext: Bool { inProgressEnd < end }
    var hasNextSnapshot: Bool { snapshot != nil && !isSnapshotInProgress }

    func position(of index: LogIndex) -> Int { Int(index.raw - offset.raw) }

    /// Returns the term at `index`, or nil if the unstable log does not hold it.
    func term(at index: LogIndex) -> Term? {
        if index < offset {
            guard let snapshot, snapshot.index == index else { return nil }
            return snapshot.term
        }
        return index < end ? entries[position(of: index)].term : nil
    }

    /// Returns the entries that have not yet been handed out to be written.
    func nextEntries() -> [Entry] {
        let start = position(of: inProgressEnd)
        return start == 0 ? entries : Array(entries[start...])
    }

    func slice(_ range: Range<LogIndex>) -> ArraySlice<Entry> {
        precondition(
            offset <= range.lowerBound && range.upperBound <= end,
            "the range is outside the unstable log"
        )
        return entries[position(of: range.lowerBound)..<position(of: range.upperBound)]
    }

    mutating func markInProgress() {
        inProgressEnd = end
        if snapshot != nil { isSnapshotInProgress = true }
    }

    /// Drops the entries up to `id`, which are now durable. The caller guarantees that no write in
    /// flight can overwrite them.
    mutating func stable(to id: EntryID) {
        guard id.index >= offset, id.index < end else { return }
        let count = position(of: id.index) + 1
        guard entries[count - 1].term == id.term else { return }
        if count == entries.count {
            // The buffer is probably shared with sent messages, so keeping its capacity would copy
            // it.
            entries = []
        } else {
            entries.removeSubrange(0..<count)
        }
        offset = id.index.next
        if inProgressEnd < offset { inProgressEnd = offset }
    }

    mutating func stableSnapshot(at index: LogIndex) {
        guard snapshot?.index == index else { return }
        snapshot = nil
        isSnapshotInProgress = false
    }

    mutating func restore(_ snapshot: SnapshotMetadata) {
        self.snapshot = snapshot
        isSnapshotInProgress = false
        entries = []
        offset = snapshot.index.next
        inProgressEnd = offset
    }

    /// Appends `new`, replacing everything at or after its first index.
    mutating func replace(with new: ArraySlice<Entry>) {
        guard let from = new.first?.index else { return }
        if from == end {
            entries.append(contentsOf: new)
        } else if from <= offset {
            entries = Array(new)
            offset = from
            inProgressEnd = from
        } else {
            entries.removeSubrange(position(of: from)...)
            entries.append(contentsOf: new)
            if from < inProgressEnd { inProgressEnd = from }
        }
    }

    mutating func append(_ entry: Entry) {
        precondition(entry.index == end, "the append would leave a gap in the log")
        entries.append(entry)
    }
}
