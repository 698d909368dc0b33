package import Primitives

/// The result of looking up the term at a log index.
package enum TermLookup: Hashable, Sendable {
    case term(Term)
    /// The entry was removed by log compaction.
    case compacted
    /// The index is beyond the end of the log.
    case unavailable
    /// The entry exists but is corrupt.
    case faulty
}

/// An error from reading a range of log entries.
package enum LogReadError: Error, Hashable, Sendable {
    case compacted
    case faulty(LogIndex)
}

/// Synchronous read access to the stored log of one replica. Used only as a generic constraint.
///
/// A reader shows the results of completed append tasks, in order. The replica itself holds the
/// entries that are still being written.
package protocol LogReader {
    /// The first readable index, which follows the compacted prefix or the installed snapshot.
    var firstIndex: LogIndex { get }
    /// The last index written, or `firstIndex - 1` if the log is empty.
    var lastIndex: LogIndex { get }
    /// Returns the term of an entry. Terms are available for `firstIndex - 1 ... lastIndex`.
    func term(at index: LogIndex) -> TermLookup
    /// Returns as many entries of `range` as fit in `maxBytes` (measured by `Entry.byteSize`), but
    /// at least one.
    func entries(_ range: Range<LogIndex>, maxBytes: Int) throws(LogReadError) -> [Entry]
    /// Returns the newest snapshot that can be sent to a follower, or nil if none is ready. A
    /// joining replica can only use a snapshot taken at or after the index at which it was added.
    func snapshot() -> SnapshotMetadata?
    /// Whether an entry is unreadable that other replicas may need or that is not yet applied. Such
    /// a replica votes and acknowledges but does not campaign. The default is false.
    var isCorrupt: Bool { get }
    /// Returns whether the entry at `index` and all later entries can be read without disk I/O. The
    /// default is false.
    func isInMemory(_ index: LogIndex) -> Bool
}

extension LogReader {
    package var isCorrupt: Bool { false }
    package func isInMemory(_ index: LogIndex) -> Bool { false }
}

/// Returns the longest prefix of `entries` that fits in `maxBytes`, but at least one entry.
package func prefix(of entries: ArraySlice<Entry>, maxBytes: Int) -> ArraySlice<Entry> {
    guard var end = entries.indices.first else { return entries }
    var size = entries[end].byteSize
    end += 1
    while end < entries.endIndex {
        size += entries[end].byteSize
        if size > maxBytes { break }
        end += 1
    }
    return entries[..<end]
}
