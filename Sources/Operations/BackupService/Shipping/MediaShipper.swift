import BackupFormat
import Blobs
import ClusterService
import Encryption
import Media
import Platform
import Primitives
import Synchronization

/// A shipper that makes one backup target hold the uploaded files that its log entries reference.
/// All requests to the target run in the background.
///
/// A purged file stays in the target for some days, so that a restore can undo the purge. A marker
/// in the target records the time of the purge for later leaders.
final class MediaShipper: Sendable {
    private static let uploadsMax = 16
    /// The size of the running uploads from which no further one starts. It limits the temporary
    /// copies on disk, and the number of connections with which log objects compete.
    private static let uploadBytesMax = 64 << 20
    /// The delay before retrying a file that is corrupt here and could not be repaired from another
    /// node.
    private static let corruptRetryMilliseconds: UInt64 = 600_000
    /// The delay before retrying a file whose object in the media store is damaged.
    private static let damagedRetryMilliseconds: UInt64 = 60_000

    private struct State {
        var inventory: MediaInventory
        /// The pending files that the inventory omits, or nil once the target has been listed.
        var inherited: BackupManifest.Files?
        /// The pending files that the current round has yet to try, oldest first.
        var queue = TransferQueue<StoredBlob>()
        /// The sizes of the running uploads.
        var uploading: [Digest: Int] = [:]
    }

    private let source: SnapshotSource
    private let state: Mutex<State>
    private let uploads: BackgroundWorkers
    private let maintenance: BackgroundWorkers

    /// Creates a shipper.
    ///
    /// - Parameter manifest: The newest manifest of this timeline, if the target has one.
    init(
        _ source: SnapshotSource,
        after manifest: BackupManifest?,
        workers: () -> BackgroundWorkers
    ) {
        self.source = source
        let inventory = MediaInventory(after: manifest?.ends ?? [:])
        state = Mutex(
            State(inventory: inventory, inherited: manifest?.files ?? BackupManifest.Files())
        )
        uploads = workers()
        maintenance = workers()
    }

    var failure: String? { uploads.failure ?? maintenance.failure }

    /// The complete inventory, or nil until the target has been listed.
    var inventory: MediaInventory? { state.withLock { $0.inherited == nil ? $0.inventory : nil } }

    /// Returns the files of all applied entries that the target lacks, excluding those that no node
    /// has. Until the target has been listed, the count can be too high.
    func waiting() throws -> BackupManifest.Files {
        let (pending, inherited) = try state.withLock { state in
            try state.inventory.collectChanges(of: source)
            return (state.inventory.pending, state.inherited)
        }
        let isRestoring = source.isRestoringFiles()
        let times = pending.compactMap {
            isRestoring || source.replicator?.isLost($0.key) != true ? $0.value.since : nil
        }
        let earlier = inherited ?? BackupManifest.Files()
        let since = earlier.waiting > 0 ? earlier.since : times.min() ?? .zero
        return .init(waiting: Int(earlier.waiting) + times.count, since: since)
    }

    /// Returns those of `files` that the target is known to have.
    func shipped(_ files: Set<StoredBlob>) -> Set<StoredBlob> {
        guard let inventory else { return [] }
        return files.filter {
            $0.index <= inventory.seen[$0.partition] ?? .zero && inventory.pending[$0.blob] == nil
        }
    }

    /// Queues files that are missing or corrupt in the target for another upload, and returns those
    /// that it has queued.
    func uploadAgain(_ files: Set<StoredBlob>) -> [Digest] {
        // Any other file is either purged or found again by the next check.
        files.filter { file in
            (source.media.has(file.blob) || isOffloaded(file))
                && state.withLock { state in
                    guard (try? source.node.references(file)) == true,
                        state.inventory.pending[file.blob] == nil
                    else { return false }
                    state.inventory.pending[file.blob] = (file, WallTime.now)
                    return true
                }
        }.map(\.blob)
    }

    private func isOffloaded(_ file: StoredBlob) -> Bool {
        source.mediaStore?.isOffloaded(file) == true
    }

    /// Treats the unreferenced files as purged. Call it when no earlier timeline can be restored.
    func releaseUnreferenced() {
        state.withLock { state in
            while let blob = state.inventory.unreferenced.popFirst() {
                state.inventory.unmarked.insert(blob)
            }
        }
    }

    /// Starts to upload new files and to remove purged ones.
    ///
    /// - Parameter now: The time to record for new purges.
    /// - Parameter cutoff: Files that were purged at or before this time are deleted. With nil,
    ///   nothing is deleted.
    func ship(_ access: TargetAccess, at now: WallTime, deletingUpTo cutoff: WallTime?) throws {
        try state.withLock { try $0.inventory.collectChanges(of: source) }
        startUploads(access)
        maintenance.run { [self] in
            if inventory == nil {
                try list(access.target)
                startUploads(access)
            }
            try updateMarkers(access, at: now, deletingUpTo: cutoff)
            return false
        }
    }

    private func list(_ target: BackupTarget) throws {
        var listed = try MediaInventory(comparing: target, with: source)
        state.withLock { state in
            // A change of leader must not reset the lag.
            let oldest = state.inherited.flatMap { $0.waiting > 0 ? $0.since : nil }
            for (blob, new) in listed.pending {
                listed.pending[blob] =
                    state.inventory.pending[blob] ?? (new.file, oldest ?? new.since)
            }
            (state.inventory, state.inherited) = (listed, nil)
        }
    }

    private func updateMarkers(
        _ access: TargetAccess,
        at now: WallTime,
        deletingUpTo cutoff: WallTime?
    ) throws {
        let target = access.target
        try access.forEach(state.withLock { Array($0.inventory.unmarked) }) { [self] blob in
            try target.writePurgeMarker(of: blob, at: now)
            state.withLock { state in
                // An entry that refers to the file may have been applied during the request.
                if state.inventory.unmarked.remove(blob) == nil {
                    state.inventory.revived[blob] = now
                } else {
                    state.inventory.markers[blob] = now
                }
            }
        }
        guard let cutoff else { return }
        let (revived, markers) = state.withLock { ($0.inventory.revived, $0.inventory.markers) }
        try access.forEach(Array(revived)) { [self] marker in
            try target.removePurgeMarker(of: marker.key, at: marker.value)
            state.withLock { $0.inventory.revived[marker.key] = nil }
        }
        try access.forEach(Array(markers).filter { $0.value <= cutoff }) { [self] marker in
            try target.remove(marker.key)
            try target.removePurgeMarker(of: marker.key, at: marker.value)
            state.withLock { $0.inventory.markers[marker.key] = nil }
        }
    }

    // MARK: Uploads

    private func startUploads(_ access: TargetAccess) {
        let count = state.withLock { state in
            guard state.inherited == nil else { return 0 }
            if state.queue.isEmpty {
                let pending = state.inventory.pending.values.sorted { $0.since > $1.since }
                state.queue.add(pending.map(\.file))
            }
            return max(state.queue.count, 1)
        }
        uploads.run(count: min(count, Self.uploadsMax)) { [self] in
            guard access.isAllowed(), let file = beginUpload() else { return false }
            defer { state.withLock { $0.uploading[file.blob] = nil } }
            if try put(file, to: access.target) {
                state.withLock { $0.inventory.pending[file.blob] = nil }
            }
            return true
        }
    }

    /// Returns the next file to upload, or nil if no upload can start now.
    private func beginUpload() -> StoredBlob? {
        // An outage of the media store must not delay the files that this node has.
        let isStoreUp = source.mediaStore?.downloads?.outage.withLock { $0 } == nil
        while let file = state.withLock({ $0.queue.next(at: .now) }) {
            let (blob, bytes) = (file.blob, file.bytes)
            // A missing file may still be arriving from another node.
            guard source.media.has(blob) || isStoreUp && isOffloaded(file) else { continue }
            let (isWanted, fits) = state.withLock { state in
                let isWanted = state.inventory.pending[blob] != nil && state.uploading[blob] == nil
                let fits = state.uploading.values.reduce(0, +) < Self.uploadBytesMax
                if isWanted {
                    if fits { state.uploading[blob] = bytes } else { state.queue.add([file]) }
                }
                return (isWanted, fits)
            }
            if isWanted { return fits ? file : nil }
        }
        return nil
    }

    /// Uploads a file and returns whether that succeeded. An unreadable file does not block other
    /// shipments.
    private func put(_ file: StoredBlob, to target: BackupTarget) throws -> Bool {
        let blob = file.blob
        if isOffloaded(file) {
            guard let copy = try source.intactCopy(of: file) else {
                let later = MonotonicTime.now.adding(milliseconds: Self.damagedRetryMilliseconds)
                state.withLock { $0.queue.recordFailure(of: file, retryAt: later) }
                return false
            }
            try target.put(blob, from: copy)
            return true
        }
        do {
            try target.put(blob, from: source.media)
            return true
        } catch let error as BlobError {
            // A read error is treated like corruption.
            guard error.cause != .missing else { return false }
            let later = MonotonicTime.now.adding(milliseconds: Self.corruptRetryMilliseconds)
            state.withLock { $0.queue.recordFailure(of: file, retryAt: later) }
            source.replicator?.repair(blob) { [self] isRepaired in
                if isRepaired { state.withLock { $0.queue.forgetFailure(of: file) } }
            }
            return false
        }
    }
}
