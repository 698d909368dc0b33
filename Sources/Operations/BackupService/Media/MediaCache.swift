import Blobs
import ClusterService
import Dispatch
import Encryption
import Homeserver
import Media
import MultiRaft
import NodeStorage
import Platform
import Primitives
import Projections

/// The local copies of offloaded files. No other code evicts a referenced file.
///
/// `@unchecked Sendable`: mutable state is either behind a lock or accessed only on the queue.
final class MediaCache: @unchecked Sendable {
    /// The interval between searches for copies that arrived without a call of `recordUse`.
    private static let rescanMilliseconds: UInt64 = 1_800_000

    /// The files whose objects may be damaged.
    let pinned = Shared<Set<Digest>>([])
    let bytes = Shared(0)
    /// The ID of the store if the last probe reached it. Otherwise, this node keeps its copies.
    let reachableStore = Shared<UInt64?>(nil)
    private let node: RocksNode
    private let directory: BlobDirectory
    private let disk: DiskReserve
    private let queue = DispatchQueue(label: "wbl-media-cache")
    private var entries = BlobCache()
    private var state: MediaStoreState?
    private var scanned: [PartitionID: LogIndex] = [:]
    private var rescanAt = MonotonicTime.zero
    /// The newest known index of the control partition, or nil before the first read barrier.
    private var newest: LogIndex?

    init(_ node: RocksNode, _ directory: BlobDirectory, _ disk: DiskReserve) {
        self.node = node
        self.directory = directory
        self.disk = disk
    }

    /// Reads the store's row, adds the newly offloaded files and evicts. After the call, no file is
    /// evicted because of an earlier row.
    func refresh() throws {
        try queue.sync {
            let previous = state.take()
            // A replica that replays its log passes the rows of stores that no longer exist.
            if newest == nil, try node.mediaStoreState() != nil {
                try blocking { [node] in try await node.readBarrier([.control]) }
                newest = .zero
            }
            if let known = newest {
                let applied = node.applied(.control)
                state = try node.mediaStoreState().flatMap { $0.index >= known ? $0 : nil }
                newest = max(known, state?.index ?? applied)
            }
            let continues = previous?.cursors.allSatisfy {
                state?.cursors[$0]?.history == $1.history
                    && state?.end(of: $0) ?? .zero >= $1.offloaded
            }
            if continues != true || previous?.row.id != state?.row.id {
                (entries, rescanAt) = (BlobCache(), .zero)
            }
            if rescanAt <= .now {
                (scanned, rescanAt) = (
                    [:], MonotonicTime.now.adding(milliseconds: Self.rescanMilliseconds)
                )
            }
            for (partition, cursor) in state?.cursors ?? [:] {
                try scan(partition, through: cursor.offloaded)
            }
            evict()
        }
    }

    func recordUse(of file: StoredBlob) {
        queue.async { [self] in
            guard state?.isOffloaded(file) == true, directory.has(file.blob) else { return }
            let before = entries.bytes
            entries.insert(file.blob, bytes: file.bytes, usedAt: .now)
            guard entries.bytes > before, let row = state?.row, row.phase == .active else { return }
            // A store that fails the probe may still serve objects, which must not fill the disk.
            if !isReachable(row), entries.bytes > fitting(Int(min(row.cacheBytes, 1 << 60)) * 2),
                !pinned.withLock({ $0.contains(file.blob) })
            {
                entries.remove(file.blob)
                directory.remove(file.blob)
            }
            evict()
        }
    }

    private func scan(_ partition: PartitionID, through end: LogIndex) throws {
        guard case let start = scanned[partition] ?? .zero, start < end else { return }
        try node.readBlobChanges(of: partition, after: start) { changes, last in
            for change in changes where change.index <= end {
                if let file = change.file(in: partition), directory.has(file.blob) {
                    // Among the files that no client has read, the oldest is evicted first.
                    let order = MonotonicTime.zero.adding(nanoseconds: file.index.raw)
                    entries.insert(file.blob, bytes: file.bytes, usedAt: order)
                } else {
                    entries.remove(change.blob)
                }
            }
            scanned[partition] = min(last, end)
            return last < end
        }
    }

    private func isReachable(_ row: MediaStoreRow) -> Bool {
        row.id == reachableStore.withLock { $0 }
    }

    /// Lowers a size limit so that the cache never causes the node to reject uploads.
    private func fitting(_ limit: Int) -> Int {
        let wanted = disk.uploadReserveBytes + disk.lowBytes / 2
        let spare = Int(clamping: disk.freeBytes) - Int(clamping: wanted)
        return spare >= 0 ? limit : min(limit, max(entries.bytes + spare, 0))
    }

    private func evict() {
        if let row = state?.row, row.phase == .active, isReachable(row) {
            let (limit, pinned) = (fitting(Int(clamping: row.cacheBytes)), pinned.withLock { $0 })
            for blob in entries.evict(limit: limit, keeping: pinned, now: .now) {
                directory.remove(blob)
            }
        }
        bytes.withLock { [count = entries.bytes] in $0 = count }
    }
}
