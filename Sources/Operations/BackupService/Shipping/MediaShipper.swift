import BackupFormat
import Blobs
import ClusterService
import Encryption
import Homeserver
import MultiRaft
import Platform
import Primitives
import Projections

/// A shipper that makes one backup target hold the uploaded files that its log entries reference.
/// It is used only on that target's queue.
///
/// A purged file stays in the target for some days, so that a restore can undo the purge. A marker
/// in the target records the time of the purge for later leaders.
struct MediaShipper {
    /// The time budget of one pass, so that media does not delay the backup of messages.
    private static let milliseconds: UInt64 = 10_000
    /// The delay before retrying a file that is corrupt here and could not be repaired from another
    /// node.
    private static let corruptRetryMilliseconds: UInt64 = 600_000

    private let source: SnapshotSource
    /// The index up to which each partition's blob changes have been processed. Empty before the
    /// first pass.
    private(set) var seen: [PartitionID: LogIndex] = [:]
    private struct PendingBlob {
        let blob: Digest
        let since: WallTime
    }

    /// The files to upload, newest last.
    private var pending: [PendingBlob] = []
    /// The time in each purge marker of the target.
    private var markers: [Digest: WallTime] = [:]
    /// The purged files that have no marker yet.
    private var unmarked: Set<Digest> = []
    /// The files that have a marker although they are in use again, which happens after a restore.
    private var revived: Set<Digest> = []
    /// The files in the target that only an earlier timeline or an abandoned upload has used.
    private var unreferenced: Set<Digest> = []
    /// The files that need an intact copy, and the time at which to retry each.
    private let corrupt = Shared<[Digest: MonotonicTime]>([:])

    init(_ source: SnapshotSource) { self.source = source }

    /// Whether there is work to do, ignoring files that this node lacks.
    var isBehind: Bool { !unmarked.isEmpty || pending.contains { isReady($0.blob) } }

    /// The files that the target still lacks, excluding those that no node has.
    var waiting: BackupManifest.Files {
        let waiting = pending.filter { source.replicator?.isLost($0.blob) != true }
        return .init(waiting: waiting.count, since: waiting.map(\.since).min() ?? .zero)
    }

    /// The files that are still to be uploaded.
    var pendingBlobs: Set<Digest> { Set(pending.map(\.blob)) }

    /// Returns whether a purged file has stayed in the target since `cutoff` or longer.
    func hasPurged(before cutoff: WallTime) -> Bool { markers.values.contains { $0 <= cutoff } }

    /// Queues files that are missing or corrupt in the target for another upload, and returns those
    /// that it has queued.
    mutating func uploadAgain(_ blobs: [Digest]) -> [Digest] {
        let known = pendingBlobs
        // A file that this node lacks is either purged or found again by the next check.
        let queued = blobs.filter {
            markers[$0] == nil && !unmarked.contains($0) && !known.contains($0)
                && source.media.has($0)
        }
        pending = queued.map { PendingBlob(blob: $0, since: .now) } + pending
        return queued
    }

    /// Treats the unreferenced files as purged. Call it when no earlier timeline can be restored.
    mutating func releaseUnreferenced() {
        unmarked.formUnion(unreferenced)
        unreferenced = []
    }

    private func isReady(_ blob: Digest) -> Bool {
        source.media.has(blob)
            && corrupt.withLock { $0[blob] ?? .zero } <= MonotonicTime.now
    }

    /// Uploads new files and removes purged ones, within the time budget.
    ///
    /// - Parameter now: The time to record for new purges.
    /// - Parameter cutoff: Files that were purged at or before this time are deleted.
    mutating func ship(
        to target: BackupTarget,
        at now: WallTime,
        deletingUpTo cutoff: WallTime,
        _ checkNotStopped: () throws -> Void
    ) throws {
        var listing: [Digest: Int]?
        if seen.isEmpty {
            try target.prepareMedia()
            listing = try target.media()
            markers = try target.purgeMarkers()
            unreferenced = Set((listing ?? [:]).keys.filter { markers[$0] == nil })
        }
        try collectChanges(listing)
        for blob in revived {
            if let time = markers[blob] { try target.removePurgeMarker(of: blob, at: time) }
            markers[blob] = nil
        }
        revived = []
        let end = MonotonicTime.now.adding(milliseconds: Self.milliseconds)
        // A missing file may still be arriving from another node.
        var lacking: [PendingBlob] = []
        while let next = pending.last, MonotonicTime.now < end {
            try checkNotStopped()
            if try !isReady(next.blob) || !put(next.blob, to: target) { lacking.append(next) }
            pending.removeLast()
        }
        pending = lacking + pending
        while MonotonicTime.now < end, let blob = unmarked.popFirst() {
            try checkNotStopped()
            try target.writePurgeMarker(of: blob, at: now)
            markers[blob] = now
        }
        for (blob, time) in markers.filter({ $0.value <= cutoff }) where MonotonicTime.now < end {
            try checkNotStopped()
            try target.remove(blob)
            try target.removePurgeMarker(of: blob, at: time)
            markers[blob] = nil
        }
    }

    /// Uploads a file and returns whether that succeeded. An unreadable file does not block other
    /// shipments.
    private func put(_ blob: Digest, to target: BackupTarget) throws -> Bool {
        do {
            try target.put(blob, from: source.media)
            return true
        } catch let error as BlobError {
            // A read error is treated like corruption.
            guard error.cause != .missing else { return false }
            let later = MonotonicTime.now.adding(milliseconds: Self.corruptRetryMilliseconds)
            corrupt.withLock { $0[blob] = later }
            source.replicator?.repair(blob) { [corrupt] isRepaired in
                if isRepaired { corrupt.withLock { $0[blob] = nil } }
            }
            return false
        }
    }

    /// Queues new uploads and deletions.
    ///
    /// - Parameter listing: The target's files, on the first pass only.
    private mutating func collectChanges(_ listing: [Digest: Int]?) throws {
        let now = WallTime.now
        for partition in source.node.map.all {
            let behind = seen[partition] ?? .zero
            try source.node.readBlobChanges(of: partition, after: behind) { changes, end in
                for change in changes {
                    unreferenced.remove(change.blob)
                    guard let size = change.size else {
                        pending.removeAll { $0.blob == change.blob }
                        let isStored = listing.map { $0[change.blob] != nil } ?? true
                        if isStored, markers[change.blob] == nil { unmarked.insert(change.blob) }
                        continue
                    }
                    unmarked.remove(change.blob)
                    if markers[change.blob] != nil { revived.insert(change.blob) }
                    let bytes = BlobDirectory.fileSize(of: Int(clamping: size))
                    if listing?[change.blob] != bytes {
                        pending.append(PendingBlob(blob: change.blob, since: now))
                    }
                }
                seen[partition] = end
                return true
            }
            if seen[partition] == nil { seen[partition] = .zero }
        }
    }
}
