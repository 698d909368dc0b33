package import Primitives
package import Raft

/// An in-memory log for tests and benchmarks. It is a value type, so a copy represents the state
/// that survives a crash.
package struct MemoryLog: LogReader, Sendable {
    package private(set) var stored: [Entry] = []
    /// The entry before the first one, which is the end of the compacted prefix or of the installed
    /// snapshot.
    package private(set) var base: EntryID
    package private(set) var hardState: HardState?
    package var newestSnapshot: SnapshotMetadata?
    /// The indexes of entries that are simulated as corrupt.
    package var faults: Set<LogIndex> = []

    package init(base: EntryID = .zero) { self.base = base }

    package var firstIndex: LogIndex { base.index.next }
    package var lastIndex: LogIndex { base.index.advanced(by: stored.count) }

    private func position(of index: LogIndex) -> Int { Int(index.raw - base.index.raw) - 1 }

    package func term(at index: LogIndex) -> TermLookup {
        if index < base.index { return .compacted }
        if index == base.index { return .term(base.term) }
        if index > lastIndex { return .unavailable }
        return faults.contains(index) ? .faulty : .term(stored[position(of: index)].term)
    }

    package func entries(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogReadError) -> [Entry] {
        guard range.lowerBound >= firstIndex else { throw .compacted }
        let slice = stored[position(of: range.lowerBound)..<position(of: range.upperBound)]
        let found = prefix(of: slice, maxBytes: maxBytes)
        if let fault = found.first(where: { faults.contains($0.index) }) {
            throw .faulty(fault.index)
        }
        return Array(found)
    }

    package func snapshot() -> SnapshotMetadata? { newestSnapshot }

    package var isCorrupt: Bool { !faults.isEmpty }

    // MARK: Writing

    /// Performs an append task. A snapshot that is not newer than `base` is ignored.
    package mutating func write(_ task: AppendTask) {
        if let hardState = task.hardState { self.hardState = hardState }
        if let snapshot = task.snapshot, snapshot.index > base.index {
            base = snapshot.id
            stored = []
            newestSnapshot = snapshot
        }
        append(task.entries)
    }

    /// Appends `entries`, replacing everything at and after their first index. Entries that were
    /// already compacted are skipped.
    package mutating func append(_ entries: [Entry]) {
        let kept = entries.drop { $0.index <= base.index }
        guard let first = kept.first else { return }
        precondition(first.index <= lastIndex.next, "the append would leave a gap in the log")
        if first.index <= lastIndex {
            stored.removeSubrange(position(of: first.index)...)
        }
        stored.append(contentsOf: kept)
    }

    /// Removes all entries up to and including `index`.
    package mutating func compact(to index: LogIndex) {
        guard index > base.index, index <= lastIndex else { return }
        let count = position(of: index) + 1
        base = stored[count - 1].id
        stored.removeFirst(count)
    }
}
