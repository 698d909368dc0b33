import BackupFormat
import Blobs
import ClusterService
import Encryption
import Homeserver
import Media
import MultiRaft
import NodeStorage
import Platform
import Primitives
import Projections

/// The writer of the media store for one term of the control partition and one revision of the row.
///
/// Uploads, purges, repairs and checks take turns, so an upload never overtakes the file's purge.
final class MediaOffloader {
    private static let batchFiles = 256
    private static let batchBytes: UInt64 = 32 << 20
    private static let width = 16
    private static let repairsPerPass = 32
    private static let repairRetryMilliseconds: UInt64 = 60_000
    /// A check covers one of this many parts of the store.
    private static let parts: UInt8 = 16
    private static let checkMilliseconds: UInt64 = 300_000

    let fence: LeadershipFence
    let revision: UInt64
    private let store: MediaStore
    private let bucket: MediaBucket
    /// The files after the cursors whose objects have been verified.
    private var verified: [PartitionID: Set<StoredBlob>] = [:]
    /// The missing or corrupt objects.
    private var damaged: Set<StoredBlob> = []
    /// The damaged objects that the current round of repairs has yet to try.
    private var repairQueue = TransferQueue<StoredBlob>()
    private var retryAt = MonotonicTime.zero
    private var waitsForBackup = false
    private var part = UInt8.random(in: 0..<parts)
    /// The number of checks that run without a pause, after a change of leader or new damage.
    private var urgentChecks = parts
    private var checkAt = MonotonicTime.zero

    private var node: RocksNode { store.node }

    init(_ store: MediaStore, _ bucket: MediaBucket, _ fence: LeadershipFence, revision: UInt64) {
        self.store = store
        self.bucket = bucket.fenced(by: fence)
        self.fence = fence
        self.revision = revision
    }

    private func currentState(only: PartitionID? = nil) throws -> MediaStoreState {
        guard !fence.isRevoked, let state = try node.mediaStoreState(only: only),
            state.row.revision == revision
        else { throw LeadershipFence.Revoked() }
        return state
    }

    /// Does a bounded amount of each kind of work. A failure of one kind does not block the others.
    func pass(_ run: JobRun) throws {
        let row = try currentState().row
        guard row.phase != .deleting else { return try deleteAll(row) }
        if row.phase == .removing, store.nodesLackingFiles(revision: revision).isEmpty {
            var next = row
            next.phase = .deleting
            return try store.commit(from: row, to: next)
        }
        defer { publish() }
        var failure: (any Error)?
        func attempt(_ step: () throws -> Void) throws {
            do { try step() } catch {
                if fence.isRevoked || error is LeadershipFence.Revoked {
                    throw LeadershipFence.Revoked()
                }
                // An outage ends the pass.
                try bucket.checkMarker()
                failure = failure ?? error
            }
        }
        waitsForBackup = false
        for partition in node.accountPartitions {
            try attempt { try purge(partition, run) }
            if row.phase == .active { try attempt { try offload(partition, run) } }
        }
        try attempt { try repair(run) }
        if urgentChecks > 0 || checkAt <= .now { try attempt(check) }
        if let failure { throw failure }
    }

    private func publish() {
        let (waits, count) = (waitsForBackup, UInt64(damaged.count))
        let sample = Array(damaged.prefix(MediaStoreReport.filesMax))
        store.own.withLock {
            ($0.waitsForBackup, $0.damagedCount, $0.damaged) = (waits, count, sample)
        }
    }

    // MARK: Cursors

    private func commit(
        _ cursor: MediaStoreRow.Cursor,
        of partition: PartitionID,
        in row: MediaStoreRow,
        _ run: JobRun
    ) throws {
        var next = row
        next.cursors[partition] = cursor
        try store.commit(from: row, to: next)
        try store.cache.refresh()
        run.runAgain(after: .milliseconds(10))
    }

    private func purge(_ partition: PartitionID, _ run: JobRun) throws {
        let state = try currentState(only: partition)
        guard var cursor = state.cursors[partition] else { return }
        let changes = try node.view().reader(partition).blobChanges(
            after: cursor.purged,
            limit: Self.batchFiles
        )
        let purged = changes.filter { $0.size == nil }.map(\.blob)
        // A few uploads are not worth a log entry.
        guard let last = changes.last, !purged.isEmpty || changes.count >= Self.batchFiles else {
            return
        }
        try remove(purged)
        cursor.purged = last.index
        try commit(cursor, of: partition, in: state.row, run)
        damaged = damaged.filter { [purged = Set(purged)] in !purged.contains($0.blob) }
    }

    private func remove(_ blobs: [Digest]) throws {
        guard !blobs.isEmpty else { return }
        try bucket.checkMarker()
        try ParallelTransfers.map(blobs, width: Self.width) { [bucket] in try bucket.remove($0) }
    }

    private func offload(_ partition: PartitionID, _ run: JobRun) throws {
        let state = try currentState(only: partition)
        // A lagging replica still references files that an earlier leader has purged.
        guard let cursor = state.cursors[partition], node.applied(partition) >= cursor.purged else {
            return
        }
        let batch = OffloadBatch(
            try node.view().reader(partition).blobChanges(
                after: cursor.offloaded,
                limit: Self.batchFiles
            ),
            bytesMax: Self.batchBytes
        )
        guard !batch.changes.isEmpty else { return }
        let files = Set(batch.changes.compactMap { $0.file(in: partition) })
        let absent = try upload(files.subtracting(verified[partition] ?? []), width: Self.width)
        let stored = files.subtracting(absent)
        verified[partition] = stored
        let lost = absent.filter { store.replicator.isLost($0.blob) }
        let backedUp = try store.backedUp(stored)
        if backedUp != stored { waitsForBackup = true }
        let done = Set(backedUp.union(lost).map(\.blob))
        if let next = batch.advance(cursor, isDone: { done.contains($0.blob) }) {
            try bucket.checkMarker()
            try commit(next, of: partition, in: state.row, run)
            recordDamage(lost.filter { $0.index <= next.offloaded })
        } else if let file = try absent.subtracting(lost).first(where: node.references) {
            throw BlobError(
                .missing,
                "no reachable node has the file \(file.blob); start all nodes"
            )
        }
    }

    /// Ensures that the store has intact objects, and returns the files of which it found no copy.
    private func upload(
        _ files: Set<StoredBlob>,
        width: Int,
        areDamaged: Bool = false
    ) throws -> Set<StoredBlob> {
        guard !files.isEmpty else { return [] }
        try bucket.checkMarker()
        let (bucket, replicator, library) = (bucket, store.replicator, store.library)
        let absent = try ParallelTransfers.map(Array(files), width: width) { file -> [StoredBlob] in
            do {
                try bucket.put(file.blob, from: library.directory.file(file.blob))
                return []
            } catch is BlobError {}
            // The copy is kept, because a backup target may lack the file.
            do {
                if !areDamaged,
                    try bucket.download(
                        file.blob,
                        bytes: file.bytes,
                        to: library.directory,
                        progress: { _ in }
                    ) != nil
                {
                    library.recordArrival(of: file)
                    return []
                }
            } catch let error as StorageError {
                guard try bucket.isDamaged(file.blob, bytes: file.bytes) else { throw error }
            }
            guard let copy = try blocking({ await library.fetch(file, replacing: true) }) else {
                // The replicator determines whether a corrupt file is lost.
                if library.directory.has(file.blob), !library.isOffloaded(file) {
                    replicator.repair(file.blob) { _ in }
                }
                return [file]
            }
            try bucket.put(file.blob, from: copy)
            return []
        }
        return Set(absent.joined())
    }

    // MARK: Damage

    private func recordDamage(_ files: some Sequence<StoredBlob>, queuesRepair: Bool = true) {
        var new = files.filter { damaged.insert($0).inserted }
        guard let first = new.first else { return }
        // Cached files come first, because an eviction may destroy the last copy.
        _ = new.partition { store.library.directory.has($0.blob) }
        if queuesRepair { repairQueue.add(new) }
        urgentChecks = Self.parts
        store.logDamage(count: new.count, example: bucket.name(of: first.blob))
        publish()
    }

    /// Verifies suspected objects, and replaces damaged ones with any node's copy.
    private func repair(_ run: JobRun) throws {
        let state = try currentState()
        if repairQueue.isEmpty, retryAt <= .now { repairQueue.add(damaged) }
        let suspects = store.suspects.withLock { Array($0.prefix(Self.repairsPerPass)) }
        let due = (0..<Self.repairsPerPass).compactMap { _ in repairQueue.next(at: .now) }
        let (begun, startsPause) = (MonotonicTime.now, !due.isEmpty || damaged.isEmpty)
        defer {
            // Objects whose requests time out must not occupy the offloader.
            let pause =
                Self.repairRetryMilliseconds + 10 * MonotonicTime.now.milliseconds(since: begun)
            if startsPause { retryAt = .now.adding(milliseconds: pause) }
        }
        let files = Set(suspects + due.filter(damaged.contains))
        guard !files.isEmpty else { return }
        try store.awaitCommitted()
        let needed = try files.filter { try state.isOffloaded($0) && node.references($0) }
        let results = try ParallelTransfers.map(Array(needed), width: 4) { [bucket] in
            try bucket.isDamaged($0.blob, bytes: $0.bytes) ? [$0] : []
        }
        let bad = Set(results.joined())
        recordDamage(bad, queuesRepair: false)
        store.suspects.withLock { $0.subtract(suspects) }
        let absent = try upload(bad, width: 4, areDamaged: true)
        damaged.subtract(files.subtracting(absent))
        store.own.withLock { $0.repairedCount += UInt64(bad.count - absent.count) }
        if absent.count < files.count { run.runAgain(after: .milliseconds(10)) }
    }

    /// Compares one part of the store with the referenced files, and has one object verified.
    private func check() throws {
        part = (part + 1) % Self.parts
        urgentChecks -= min(urgentChecks, 1)
        checkAt = MonotonicTime.now.adding(milliseconds: Self.checkMilliseconds)
        let shards = part << 4...part << 4 | 15
        let found = try store.compare(shards, of: bucket)
        recordDamage(found.damaged)
        if let sample = found.listed.randomElement() {
            store.suspects.withLock { _ = $0.insert(sample) }
        }
        if !found.orphans.isEmpty { verified = [:] }
        try remove(found.orphans)
        for shard in shards { try bucket.removeLeftovers(in: shard) }
    }

    private func deleteAll(_ row: MediaStoreRow) throws {
        // The marker is deleted last, so an earlier leader has finished if it is missing.
        if try bucket.hasMarker() {
            try ParallelTransfers.map(Array(UInt8.min...UInt8.max), width: Self.width) { [bucket] in
                for blob in try bucket.objects(in: $0).keys { try bucket.remove(blob) }
                try bucket.removeLeftovers(in: $0)
            }
            try bucket.removeMarker()
        }
        try store.commit(from: row, to: nil)
    }
}
