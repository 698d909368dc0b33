package import Primitives

/// A node's progress in removing the log behind a partition's Raft snapshots. It is stored so that
/// a restart neither extends a wait nor skips a compaction.
package struct TruncationProgress: Versioned {
    /// The index of the oldest snapshot up to which the log has not been truncated yet. The value
    /// is obsolete once the log begins after it.
    package var waitingIndex = LogIndex.zero
    /// The time since which that truncation has been waiting.
    package var waitingSince = WallTime.zero
    /// The base of the log when the partition was last compacted.
    package var compactedIndex = LogIndex.zero

    package init() {}

    package func encode(into writer: inout ByteWriter) {
        writer.varint(waitingIndex.raw)
        writer.varint(waitingSince)
        writer.varint(compactedIndex.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        waitingIndex = LogIndex(try reader.varint())
        waitingSince = try reader.wallTime()
        compactedIndex = LogIndex(try reader.varint())
    }
}
