import Encryption
import Homeserver
import KeyValue
import MessageLog
import Primitives
import Projections
import Raft
import RaftSnapshots

/// The steps by which one replica takes a Raft snapshot.
extension PartitionReplica {
    /// The size that is assumed for each entry that was applied before the replica was opened.
    private static var estimatedEntryBytes: UInt64 { 512 }
    /// The bytes that the log stores for an entry in addition to its payload.
    private static var entryOverheadBytes: Int { 100 }

    /// The index of the current snapshot, or 0 if there is none.
    var snapshotIndex: LogIndex { raft.reader.currentSnapshot?.index ?? .zero }

    /// The size of the rows that are applied but not yet output.
    var pendingRowBytes: Int { projector.batch.byteSize + (snapshotting.cut?.rows.byteSize ?? 0) }

    var snapshotStatus: SnapshotStatus {
        SnapshotStatus(
            snapshotIndex: snapshotIndex,
            byteCount: raft.reader.currentSnapshot?.byteCount ?? 0,
            firstIndex: raft.reader.log.firstIndex,
            compactedIndex: min(
                snapshotting.truncation?.compactedIndex ?? .zero,
                raft.reader.log.base.index
            ),
            completedCount: snapshotting.completedCount,
            problem: snapshotting.problem
        )
    }

    /// Counts an entry that has just been applied, and acts on it if it is a snapshot entry.
    mutating func noteForSnapshots(_ entry: Entry, facts: [Fact]) {
        snapshotting.logBytes? += UInt64(entry.payload.count + Self.entryOverheadBytes)
        switch facts.first {
        case .snapshotDue(let due): beginSnapshot(due, at: entry.index)
        case .snapshotSealed(let sealed) where sealed.index == snapshotting.attempt?.index:
            snapshotting.attempt?.sealedDigest = sealed.digest
        default: break
        }
    }

    /// Ends the batch of rows at a `SnapshotDue` entry, so that the caller can take a view of the
    /// state store that reflects no later entry.
    private mutating func beginSnapshot(_ due: SnapshotDue, at index: LogIndex) {
        snapshotting.replaced.bytes += snapshotting.logBytes ?? 0
        snapshotting.replaced.expiredBytes += snapshotting.rows.snapshot.expiredBytes
        snapshotting.logBytes = 0
        snapshotting.abandon()
        // A replay passes the entries of snapshots that the replica already has.
        guard due.layout == snapshotLayout, index > snapshotIndex,
            let tail = try? raft.reader.log.tail(at: index)
        else { return }
        var (rows, changes) = projector.takeBatch()
        if var earlier = snapshotting.cut.take() {
            earlier.rows.append(rows)
            rows = earlier.rows
            changes = earlier.changes + changes
        }
        snapshotting.cut = (index, rows, changes)
        snapshotting.attempt = SnapshotTaking.Attempt(
            tail: tail,
            hasSeveralVoters: hasSeveralVoters,
            phase: .awaitingView(chunkBytes: due.chunkBytes)
        )
    }

    /// Reads the rows that describe the last snapshot, if entries have been applied since the last
    /// call.
    mutating func refreshSnapshotRows(_ tick: UInt64) throws {
        guard snapshotting.rows.index != visible else { return }
        let row = try decider.rows.snapshotRow()
        let old = snapshotting.rows.snapshot
        if row.index != old.index { snapshotting.rows.dueTick = tick }
        if row.expiredBytes != old.expiredBytes { snapshotting.rows.expiryTick = tick }
        if row.expiredBytes > old.expiredBytes { snapshotting.hasExpiredRows = true }
        snapshotting.rows.snapshot = row
        snapshotting.rows.index = visible
        if snapshotting.logBytes == nil {
            let count = visible.raw - min(visible, row.index.next).raw
            snapshotting.logBytes = count * Self.estimatedEntryBytes
        }
    }

    /// Makes a snapshot that is both written and sealed the current one, and deletes the chunks of
    /// abandoned attempts.
    mutating func finishSnapshot(into log: inout LogBatch) {
        let base = raft.reader.log.base.index
        if let attempt = snapshotting.attempt, attempt.index <= max(snapshotIndex, base) {
            // A snapshot from another replica was installed in the meantime.
            snapshotting.abandon()
        } else if let attempt = snapshotting.attempt,
            case .written(let snapshot, let digest) = attempt.phase, digest == attempt.sealedDigest
        {
            makeCurrent(snapshot, into: &log)
        }
        for index in snapshotting.abandoned where index != snapshotIndex {
            RaftSnapshotStore.discard(id, at: index, into: &log.rows)
            log.mustSync = true
        }
        snapshotting.abandoned = []
    }

    private mutating func makeCurrent(_ snapshot: RaftSnapshot, into log: inout LogBatch) {
        RaftSnapshotStore.makeCurrent(snapshot, into: &log.rows)
        // A restart can load the snapshot, and must then know that its entries are committed.
        raft.reader.log.noteCommitted(snapshot.index)
        _ = raft.reader.log.storeCommitted(into: &log.rows)
        log.mustSync = true
        snapshotting.replaced.bytes += raft.reader.currentSnapshot?.byteCount ?? 0
        raft.reader.currentSnapshot = snapshot
        snapshotting.attempt = nil
        snapshotting.problem = nil
        snapshotting.retryTick = 0
        snapshotting.completedCount += 1
    }

    /// Returns what the leader must know about this replica's snapshots, if anything.
    func snapshotProgress(_ tick: UInt64) -> SnapshotReport.Replica? {
        if let attempt = snapshotting.attempt {
            guard case .written(let snapshot, let digest) = attempt.phase else {
                return .init(raft.id, index: attempt.index, .writing)
            }
            return .init(
                raft.id,
                index: attempt.index,
                .written(digest, byteCount: snapshot.byteCount)
            )
        }
        let row = snapshotting.rows.snapshot
        if snapshotIndex < row.index {
            return tick < snapshotting.retryTick ? nil : .init(raft.id, index: row.index, .missed)
        }
        // A restore can end the log between a snapshot and the entry that sealed it.
        guard !row.isSealed, let current = raft.reader.currentSnapshot, current.index == row.index
        else { return nil }
        return .init(
            raft.id,
            index: row.index,
            .written(current.digest, byteCount: current.byteCount)
        )
    }
}
