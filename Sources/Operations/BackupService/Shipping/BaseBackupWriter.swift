import BackupFormat
import Dispatch
import Encryption
import MultiRaft
import Platform
import Primitives
import RaftSnapshots
import RocksKeyValue
import Synchronization

/// One attempt to complete a base backup in the background. It records its progress in the target
/// after each object, so that a later attempt on any node can continue.
///
/// The attempt holds a view of the log database, which delays compaction, only while it runs.
final class BaseBackupWriter: Sendable {
    /// The size of the first object. Each further one is twice as large, up to the usual size, so
    /// that a short term or an unreliable connection still completes some objects.
    private static let firstObjectBytes = 1 << 20

    private struct Cancelled: Error {}

    /// The state after an object.
    private struct Position: Sendable {
        var progress: BaseBackupProgress
        var written = SnapshotSource.Written()
    }

    private let stored: Mutex<BaseBackupProgress>
    private let outcome = Mutex<Result<BaseBackupProgress, any Error>?>(nil)
    private let isCancelled = Atomic(false)
    private let running = DispatchGroup()

    /// Starts the attempt.
    ///
    /// - Parameter earlier: The progress of an earlier attempt, which is used as far as possible.
    /// - Parameter manifest: The backup. None of its log objects may extend beyond `cut`.
    /// - Parameter queue: The serial queue of all attempts for this target. Attempts in the same
    ///   term can use the same names.
    init(
        of cut: LogCut<RocksView>,
        continuing earlier: BaseBackupProgress?,
        for manifest: BackupManifest,
        with objects: BackupObjectWriter,
        scope: Digest,
        on queue: DispatchQueue
    ) throws {
        let chain = earlier?.uploaded.chain ?? manifest.bases.last?.chain ?? BackupChain(.base)
        let empty = BaseBackup(
            chain.successor,
            earliest: .zero,
            takenAt: manifest.writtenAt,
            firstMerged: 0
        )
        let start =
            try earlier.flatMap { try Self.resume($0, in: cut, of: objects.source) }
            ?? Position(progress: BaseBackupProgress(empty))
        stored = Mutex(start.progress)
        queue.async(group: running) { [self] in
            var cancellable = objects
            cancellable.checkNotStopped = { [self] in
                try objects.checkNotStopped()
                if isCancelled.load(ordering: .relaxed) { throw Cancelled() }
            }
            let result = Result {
                var complete = try write(cut, from: start, term: manifest.term, cancellable, scope)
                // The attempt has extended every partition to its own cut.
                complete.base.firstMerged = manifest.merged.last + 1
                complete.base.logBytes = manifest.logBytes
                return complete
            }
            outcome.withLock { $0 = result }
        }
    }

    /// The progress from which another attempt can continue.
    var progress: BaseBackupProgress { stored.withLock { $0 } }

    /// The complete base backup or the error, or nil while the attempt runs.
    var result: Result<BaseBackupProgress, any Error>? { outcome.withLock { $0 } }

    func wait(milliseconds: Int) { _ = running.wait(timeout: .now() + .milliseconds(milliseconds)) }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    /// Returns the position from which this node can continue, or nil if it must start again.
    private static func resume(
        _ earlier: BaseBackupProgress,
        in cut: LogCut<RocksView>,
        of source: SnapshotSource
    ) throws -> Position? {
        // The timestamps show that this log has the same entries and is not truncated beyond them.
        let clocks = try source.clocks(of: earlier.ends, in: cut)
        guard clocks == earlier.clocks, clocks.count == earlier.ends.count else { return nil }
        var position = Position(progress: earlier)
        position.written.ends = earlier.ends
        if let partial = earlier.partial, let snapshot = try? cut.snapshot(of: partial.partition),
            snapshot.digest == partial.digest
        {
            position.written.partial = SurvivingSnapshot(snapshot, nextChunk: partial.nextChunk)
        } else {
            position.progress.partial = nil
        }
        return position.progress.uploaded.chain.count > 0 ? position : nil
    }

    private func write(
        _ cut: LogCut<RocksView>,
        from start: Position,
        term: UInt64,
        _ objects: BackupObjectWriter,
        _ scope: Digest
    ) throws -> BaseBackupProgress {
        func store(_ progress: BaseBackupProgress) throws {
            // A successor may already be writing the file.
            try objects.checkNotStopped()
            stored.withLock { $0 = progress }
            let bytes = try progress.signed(by: objects.keys.signer, scope: scope)
            try objects.target.storage.write(bytes, as: BaseBackupProgress.name)
        }
        // The file may list objects that this attempt replaces.
        try store(start.progress)
        let writer = BackupChain.Writer(term: term)
        var (position, bytesMax) = (start, Self.firstObjectBytes)
        var uploads: [BackgroundResult<Void>] = []
        defer { for upload in uploads { try? upload.value() } }
        // Each object is encrypted while its predecessor uploads.
        while true {
            let (encrypted, isEncrypted) = (Shared<Position?>(nil), DispatchSemaphore(value: 0))
            let object = position.progress.uploaded.chain.next(by: writer)
            let upload = BackgroundResult<Void> { [position, bytesMax] in
                defer { isEncrypted.signal() }
                try objects.writeBase(object, cut, after: position.written, bytesMax: bytesMax) {
                    written,
                    byteCount in
                    var next = Position(progress: position.progress, written: written)
                    next.progress.add(object, byteCount: byteCount, reaching: written)
                    next.progress.clocks = try objects.source.clocks(of: written.ends, in: cut)
                    encrypted.withLock { $0 = next }
                    isEncrypted.signal()
                }
            }
            uploads.append(upload)
            if uploads.count > 1 {
                try uploads.removeFirst().value()
                try store(position.progress)
            }
            isEncrypted.wait()
            let next = encrypted.withLock { $0 }
            position = next ?? position
            if next == nil || position.written.isComplete {
                // This throws if the object could not be encrypted.
                try uploads.removeFirst().value()
                return position.progress
            }
            bytesMax = min(2 * bytesMax, BackupObjectWriter.objectBytes)
        }
    }
}

extension BaseBackupProgress {
    fileprivate mutating func add(
        _ object: BackupObject,
        byteCount: UInt64,
        reaching written: SnapshotSource.Written
    ) {
        var all = uploaded
        all.chain.add(object)
        all.byteCount += byteCount
        all.earliest = max(all.earliest, written.earliest)
        partial = written.partial.map {
            PartialSnapshot(
                base: all,
                partition: $0.snapshot.partition,
                digest: $0.snapshot.digest,
                nextChunk: $0.nextChunk
            )
        }
        if partial == nil { (base, ends) = (all, written.ends) }
    }
}
