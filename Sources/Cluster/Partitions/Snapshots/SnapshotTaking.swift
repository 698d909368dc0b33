import Encryption
import Homeserver
import KeyValue
import MessageLog
import Primitives
import RaftSnapshots

/// One replica's state for taking Raft snapshots and truncating its log.
struct SnapshotTaking: Sendable {
    /// A snapshot that the replica has begun and that is not yet its current snapshot.
    struct Attempt: Sendable {
        enum Phase: Sendable {
            /// The rows up to the snapshot's index are not in the state store yet.
            case awaitingView(chunkBytes: Int)
            case encoding(RaftSnapshotWriter)
            case verifying(RaftSnapshot, nextChunk: Int)
            case written(RaftSnapshot, Digest)
        }

        let tail: LogTail
        let hasSeveralVoters: Bool
        var phase: Phase
        var tables: [TableSummary] = []
        /// The digest on which the voters agreed, once the replica has applied that entry.
        var sealedDigest: Digest?

        var index: LogIndex { tail.index }
        var isWritten: Bool { if case .written = phase { true } else { false } }
    }

    /// What the replica remembers of the last snapshot that it wrote, as evidence of a divergence.
    struct Summary: Sendable {
        let index: LogIndex
        let digest: Digest
        let tables: [TableSummary]
        var isReported = false
    }

    /// The values of the partition's rows on which the decision to take a snapshot depends.
    struct Rows: Sendable {
        var snapshot = SnapshotRow()
        /// The applied index at which the values were read.
        var index = LogIndex.zero
        /// The ticks at which the replica first saw `snapshot.index` and its `expiredBytes`.
        var dueTick: UInt64 = 0
        var expiryTick: UInt64 = 0
    }

    /// Deleted entries and chunks that may stay on the disk until a compaction is worthwhile.
    struct DeferredGarbage: Sendable {
        /// A time at or before the oldest of the entries, and so before every deletion in them.
        let since: WallTime
        var bytes: UInt64 = 0
    }

    var attempt: Attempt?
    var summary: Summary?
    /// The indexes of abandoned attempts whose chunks must still be deleted.
    var abandoned: [LogIndex] = []
    /// The rows and changes of this iteration up to its last `SnapshotDue` entry.
    var cut: (index: LogIndex, rows: WriteBatch, changes: [Change])?
    var rows = Rows()
    /// The size of the entries since the last `SnapshotDue` entry, or nil until it is estimated.
    var logBytes: UInt64?
    /// The time of the first log entry, which is read only while there has been no snapshot.
    var firstEntryTime: WallTime?
    /// The last snapshot entry that this replica proposed as leader.
    var proposed: (term: Term, index: LogIndex)?
    var problem: SnapshotStatus.Problem?
    /// The tick before which the replica does not ask for a new snapshot, after a failed attempt.
    var retryTick: UInt64 = 0
    /// The stored progress of truncation, or nil until it has been read.
    var truncation: TruncationProgress?
    /// The size of the entries and chunks that snapshots have replaced since the last truncation,
    /// and the size of the rows that expired in those entries.
    var replaced: (bytes: UInt64, expiredBytes: UInt64) = (0, 0)
    /// The garbage of the truncations since the last compaction, or nil if a compaction must not be
    /// deferred. It is not stored, so a restart cannot extend the deferral.
    var deferredGarbage: DeferredGarbage?
    /// Whether a failed attempt has left deleted chunks that only a compaction removes.
    var hasGarbage = false
    /// Whether expiry has deleted rows since the last compaction.
    var hasExpiredRows = false
    var completedCount: UInt64 = 0

    mutating func advance(to phase: Attempt.Phase) {
        attempt?.phase = phase
        if case .encoding(let writer) = phase { attempt?.tables = writer.tables }
        if case .written(let snapshot, let digest) = phase {
            summary = Summary(index: snapshot.index, digest: digest, tables: attempt?.tables ?? [])
        }
    }

    mutating func abandon() {
        if let attempt { abandoned.append(attempt.index) }
        attempt = nil
    }

    /// Abandons the attempt and records why.
    mutating func fail(_ problem: SnapshotStatus.Problem, retryAt tick: UInt64) {
        abandon()
        self.problem = problem
        retryTick = tick
        hasGarbage = true
    }
}
