import BackupFormat
import KeyValue
import MessageLog
import MultiRaft
import Primitives
import Projections
import RaftSnapshots
import RocksKeyValue

/// The Raft snapshot with which a partition begins in a base backup or after quorum loss recovery.
///
/// If a corrupt snapshot cannot be replaced, the rows of the state store are used instead.
struct SurvivingSnapshot {
    let snapshot: RaftSnapshot
    /// The encoder of the rows, or nil if the stored snapshot is intact.
    private var writer: RaftSnapshotWriter?
    private(set) var nextChunk = 0

    /// Uses a stored snapshot, whose chunks are verified only as they are read.
    init(_ stored: RaftSnapshot, nextChunk: Int = 0) {
        snapshot = stored
        self.nextChunk = nextChunk
    }

    /// Reads and verifies the snapshot. Returns nil if the partition begins with its first entry.
    ///
    /// - Parameter rows: The partition in a view of the state store that is older than `cut`.
    init?(
        of partition: PartitionID,
        in cut: LogCut<RocksView>,
        rows: StateReader,
        layout: RowLayout
    ) throws {
        let end = try cut.end(of: partition).index
        do {
            if let stored = try cut.snapshot(of: partition) {
                for number in stored.chunks.indices { _ = try cut.chunk(number, of: stored) }
                snapshot = stored
                return
            }
        } catch let error as StoreError where error.code == .corruption {}
        let base = cut.base(of: partition)
        guard base.index > .zero else { return nil }
        guard let applied = try rows.applied, (base.index...end).contains(applied.index) else {
            throw CutFailure(
                description: "The Raft snapshot of partition \(partition) is corrupt on this node. "
                    + "Run the recovery on another node, or restore from a backup."
            )
        }
        let tail = LogTail(
            index: applied.index,
            term: applied.term,
            clock: applied.clock,
            chain: base.chain
        )
        // The description precedes the chunks, so the rows are encoded twice.
        var first = RaftSnapshotWriter(rows.keys.space, in: rows.store, at: tail, layout: layout)
        writer = first
        while try first.nextChunk() != nil {}
        snapshot = first.snapshot
    }

    /// An entry with the index, term and timestamp at which the snapshot ends.
    var lastEntry: LogEntry {
        let tail = snapshot.tail
        return LogEntry(term: tail.term, index: tail.index, clock: tail.clock, body: [])
    }

    /// Returns the next chunk, or nil after the last one.
    mutating func next(in cut: LogCut<RocksView>) throws -> SnapshotItem? {
        guard nextChunk < snapshot.chunks.count else { return nil }
        defer { nextChunk += 1 }
        let bytes = try writer?.nextChunk()?.bytes ?? cut.chunk(nextChunk, of: snapshot)
        return .raftSnapshotChunk(snapshot.partition, number: nextChunk, bytes)
    }
}
