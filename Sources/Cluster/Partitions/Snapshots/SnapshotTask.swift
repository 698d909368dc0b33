import Encryption
package import KeyValue
import MessageLog
package import Primitives
package import Projections
import RaftSnapshots

/// The databases of a node and the layout of its rows. A scheduler without them takes no Raft
/// snapshots.
package final class SnapshotStores: Sendable {
    let log: any KeyValueStore
    let state: any KeyValueStore
    let layout: RowLayout

    package init(log: any KeyValueStore, state: any KeyValueStore, layout: RowLayout) {
        self.log = log
        self.state = state
        self.layout = layout
    }
}

/// The rows of a partition up to a `SnapshotDue` entry. The caller must write them before the other
/// rows of the iteration, and pass a view of the result to `ReplicaScheduler.beginSnapshot`.
package struct SnapshotCut: Sendable {
    package let partition: PartitionID
    let index: LogIndex
    package let rows: WriteBatch
}

/// One step of a Raft snapshot, or a compaction. It blocks on the disk, so it runs outside the
/// scheduler loop. A scheduler has at most one task in flight.
///
/// A task never writes rows. It returns its chunk to the scheduler, which orders all writes to the
/// log database.
package struct SnapshotTask: Sendable {
    /// The outcome of a task, which the caller must pass to the scheduler.
    package struct Outcome: Sendable {
        enum Content: Sendable {
            case advanced(
                AttemptID,
                SnapshotTaking.Attempt.Phase,
                chunk: (number: Int, bytes: [UInt8])?
            )
            case failed(AttemptID, String)
            case compacted(isComplete: Bool)
        }

        let content: Content
    }

    struct AttemptID: Sendable {
        var partition: PartitionID
        var replica: ReplicaID
        var index: LogIndex
    }

    /// The number of chunks that one task reads back.
    private static let verifiedChunksMax = 16

    /// Whether the task continues a long series of writes. The caller should pause before it, so
    /// that the disk remains available for clients.
    package let isThrottled: Bool
    private let body: @Sendable () -> Outcome.Content

    package func run() -> SchedulerInput { .snapshotTask(Outcome(content: body())) }

    /// Creates the task that continues an attempt, or fails if the attempt needs none.
    init?(_ id: AttemptID, continuing phase: SnapshotTaking.Attempt.Phase, _ stores: SnapshotStores)
    {
        switch phase {
        case .awaitingView, .written: return nil
        case .encoding(let writer):
            isThrottled = writer.snapshot.chunks.count > 1
            body = { Self.encodeChunk(id, writer) }
        case .verifying(let snapshot, let next):
            isThrottled = false
            body = { Self.verify(id, snapshot, from: next, RaftSnapshotStore(stores.log)) }
        }
    }

    /// Creates the task that removes the deleted entries, chunks and rows of some partitions from
    /// the disk.
    init(compacting plan: SnapshotCoordinator.Compaction, _ stores: SnapshotStores) {
        isThrottled = false
        body = { .compacted(isComplete: (try? Self.compact(plan, stores)) != nil) }
    }

    private static func encodeChunk(
        _ id: AttemptID,
        _ writer: RaftSnapshotWriter
    ) -> Outcome.Content {
        var writer = writer
        do {
            guard let chunk = try writer.nextChunk() else {
                return .advanced(id, .verifying(writer.snapshot, nextChunk: 0), chunk: nil)
            }
            guard chunk.number < RaftSnapshot.chunksMax else {
                return .failed(id, "the partition is too large for a Raft snapshot")
            }
            return .advanced(id, .encoding(writer), chunk: chunk)
        } catch {
            return .failed(id, error.message)
        }
    }

    private static func verify(
        _ id: AttemptID,
        _ snapshot: RaftSnapshot,
        from first: Int,
        _ store: RaftSnapshotStore
    ) -> Outcome.Content {
        let end = min(first + verifiedChunksMax, snapshot.chunks.count)
        do {
            for number in first..<end { _ = try store.chunk(number, of: snapshot) }
        } catch {
            return .failed(id, error.message)
        }
        guard end == snapshot.chunks.count else {
            return .advanced(id, .verifying(snapshot, nextChunk: end), chunk: nil)
        }
        return .advanced(id, .written(snapshot, snapshot.digest), chunk: nil)
    }

    private static func compact(
        _ plan: SnapshotCoordinator.Compaction,
        _ stores: SnapshotStores
    ) throws {
        func compactRows(of range: ClosedRange<PartitionID>) throws {
            try stores.state.compactRange(
                from: RowSpace.everything(of: range.lowerBound).lower,
                to: RowSpace.everything(of: range.upperBound).upper,
                in: .state,
                bottommost: true
            )
        }
        // The flush of the log database deletes its write-ahead log, which also holds the entries.
        try stores.log.flush(wait: true)
        try stores.state.flush(wait: true)
        for id in plan.expired { try compactRows(of: id...id) }
        for range in plan.ranges {
            for family in [LogFamilies.records, LogFamilies.snapshots] {
                try stores.log.compactRange(
                    from: LogFamilies.keys(of: range.lowerBound).lower,
                    to: LogFamilies.keys(of: range.upperBound).upper,
                    in: family,
                    bottommost: true
                )
            }
            try compactRows(of: range)
        }
    }
}
