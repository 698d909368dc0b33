import Backups
import Blobs
import Encryption
import Homeserver
import Keyspace
import MultiRaft
import NodeRuntime
import Primitives
import Platform

/// A shipper that makes one backup target hold the uploaded files that its log entries reference.
/// It is used only on that target's queue.
struct MediaShipper {
    /// The time budget of one pass, so that media does not delay the backup of messages.
    private static let milliseconds: UInt64 = 10_000
    /// The delay before retrying a file that is corrupt here and could not be repaired from another
    /// node.
    private static let corruptRetryMilliseconds: UInt64 = 600_000

    private let source: SnapshotSource
    /// The index up to which each partition's blob changes have been processed. Empty before the
    /// first pass.
    private var seen: [PartitionID: LogIndex] = [:]
    private struct PendingBlob {
        let blob: Digest
        let since: WallTime
    }

    /// The files to upload, newest last.
    private var pending: [PendingBlob] = []
    /// The files to delete from the target.
    private var deleted: [Digest] = []
    /// The files that need an intact copy, and the time at which to retry each.
    private let corrupt = Shared<[Digest: MonotonicTime]>([:])

    init(_ source: SnapshotSource) { self.source = source }

    /// Whether there is work to do, ignoring files that this node lacks.
    var isBehind: Bool { !deleted.isEmpty || pending.contains { isReady($0.blob) } }

    /// The files that the target still lacks, excluding those that no node has.
    var waiting: BackupManifest.Files {
        let waiting = pending.filter { source.replicator?.isLost($0.blob) != true }
        return .init(waiting: waiting.count, since: waiting.map(\.since).min() ?? .zero)
    }

    private func isReady(_ blob: Digest) -> Bool {
        source.media.has(blob)
            && corrupt.withLock { $0[blob] ?? .zero } <= MonotonicTime.now
    }

    /// Uploads new files and removes deleted ones, within the time budget.
    mutating func ship(to target: BackupTarget, _ checkNotStopped: () throws -> Void) throws {
        var listing: [Digest: Int]?
        if seen.isEmpty {
            try target.prepareMedia()
            listing = try target.media()
        }
        try collectChanges(listing)
        let end = MonotonicTime.now.adding(milliseconds: Self.milliseconds)
        while let blob = deleted.last, MonotonicTime.now < end {
            try checkNotStopped()
            try target.remove(blob)
            deleted.removeLast()
        }
        // A missing file may still be arriving from another node.
        var lacking: [PendingBlob] = []
        while let next = pending.last, MonotonicTime.now < end {
            try checkNotStopped()
            if try !isReady(next.blob) || !put(next.blob, to: target) { lacking.append(next) }
            pending.removeLast()
        }
        pending = lacking + pending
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
                    guard let size = change.size else {
                        pending.removeAll { $0.blob == change.blob }
                        if listing.map({ $0[change.blob] != nil }) ?? true {
                            deleted.append(change.blob)
                        }
                        continue
                    }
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
