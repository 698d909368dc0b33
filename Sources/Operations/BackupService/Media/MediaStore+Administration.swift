import AdminProtocol
import BackupFormat
package import Blobs
import ClusterService
import Encryption
import Homeserver
package import Media
import MultiRaft
import NodeStorage
import Partitions
import Platform
import Primitives
import Projections

/// The operations behind the admin commands. All of them block.
extension MediaStore {
    /// The size of each node's cache unless the administrator chooses one.
    package static let defaultCacheBytes: UInt64 = 10 << 30

    /// The number and the size of some files.
    package struct Totals: Hashable, Sendable {
        package var files = 0
        package var bytes = 0

        fileprivate mutating func add(_ file: StoredBlob) {
            (files, bytes) = (files + 1, bytes + file.bytes)
        }
    }

    /// Adds the store. For the current target, it changes the settings and cancels a removal.
    ///
    /// - Parameter access: The text form of `RemoteSettings`, or an empty string for a directory.
    /// - Parameter cacheBytes: The size of each node's cache, or nil to leave it unchanged.
    package func add(_ target: String, access: String, cacheBytes: UInt64?) throws {
        try awaitCommitted()
        let old = try node.view().reader(.control).mediaStore()
        let storage = try source.open(target, access: access, fence: nil).storage
        var row: MediaStoreRow
        if let old, old.timeline == node.timeline.number {
            guard old.target == target, old.phase != .deleting else {
                throw AdminFailure.badArgument(
                    "The cluster already has the media store \(old.target). Run `warbler media "
                        + "store remove`, and wait until the removal is complete."
                )
            }
            // The new settings must lead to the same objects.
            let bucket = MediaBucket(storage, id: old.id, owner: try owner())
            // The exception is the empty replacement of a lost server, which a repair then fills.
            if try ownReport?.outage.isEmpty != false || bucket.hasMarker() {
                try bucket.checkMarker()
                try bucket.prepare()
            }
            row = old
        } else {
            row = MediaStoreRow(
                id: try MediaBucket.claim(storage, for: owner()).id,
                timeline: node.timeline.number,
                target: target,
                cacheBytes: Self.defaultCacheBytes
            )
            for partition in node.accountPartitions {
                let rows = node.view().reader(partition)
                let history = try rows.counter(rows.keys.outboxFloor)
                row.cursors[partition] = .init(history: history, purged: node.applied(partition))
            }
        }
        row.access = try source.backupKeys.seal(access: access)
        row.cacheBytes = cacheBytes ?? row.cacheBytes
        (row.phase, row.revision) = (.active, .random(in: .min ... .max))
        try commit(from: old, to: row)
    }

    /// Starts to move all files back to the nodes. The store is then emptied and forgotten.
    package func remove() throws {
        let (state, downloads) = try requireStore()
        let old = state.row
        guard old.phase == .active else { return }
        // Lost files need no space.
        let lost = damagedCount > 0 && isReachable ? try findDamage(in: downloads.bucket) : []
        let needed = UInt64(clamping: try lost.reduce(progress().offloaded.bytes) { $0 - $1.bytes })
        for (node, report) in reports
        where needed - min(needed, report.cachedBytes) > report.freeBytes {
            throw AdminFailure.badArgument(
                "Node \(node) has no space for the \(needed >> 20) MiB in the media store. "
                    + "Enlarge its disk, or purge files. If the store is permanently lost, see "
                    + "`warbler guide Disk#use-a-media-store`."
            )
        }
        var row = old
        (row.phase, row.revision) = (.removing, .random(in: .min ... .max))
        try commit(from: old, to: row)
    }

    /// Forgets a store that is being removed or that no node can reach, without changing it. Files
    /// that no node has are unavailable until the same store is added again or a backup supplies
    /// them.
    package func abandon() throws {
        let old = try requireStore().state.row
        let isLost = !isReachable && Set(reports.values.map(\.outage.isEmpty)) == [false]
        guard old.phase != .active || isLost else {
            throw AdminFailure.badArgument(
                "The media store is in use, and not every node reports an outage. Run `warbler "
                    + "media store remove` first."
            )
        }
        try commit(from: old, to: nil)
    }

    /// Counts the files in the store and the others. It reads one row for each file.
    package func progress() throws -> (offloaded: Totals, pending: Totals) {
        let state = try node.mediaStoreState()
        var (offloaded, pending) = (Totals(), Totals())
        try node.forEachFile {
            if state?.isOffloaded($0) == true { offloaded.add($0) } else { pending.add($0) }
        }
        return (offloaded, pending)
    }

    /// Lists the whole store, and returns the objects that are missing, have a wrong size or are
    /// known to be corrupt. It first marks the location again if the bucket has been emptied.
    package func beginRepair() throws -> Set<StoredBlob> {
        let (state, downloads) = try requireStore()
        let bucket = downloads.bucket
        // With a marker below an empty mount point, this node would offload files to its own disk.
        if state.row.access.isEmpty, try !bucket.hasMarker(),
            reports.contains(where: { $0.key != node.number && $0.value.outage.isEmpty })
        {
            throw AdminFailure.badArgument(
                "Other nodes can read \(state.row.target), but this node cannot. Mount the "
                    + "directory. If it has just been emptied, try again in a minute."
            )
        }
        try bucket.prepare()
        let damaged = try findDamage(in: bucket)
        // Objects that the repair cannot replace must appear in the status.
        for file in damaged { downloads.suspect(file) }
        return damaged
    }

    /// Replaces a damaged object with `copy`. Any node may call this.
    package func repair(_ file: StoredBlob, from copy: BlobFile) throws {
        let (state, downloads) = try requireStore()
        guard state.isOffloaded(file), try node.references(file) else { return }
        try downloads.bucket.checkMarker()
        if try downloads.bucket.isDamaged(file.blob, bytes: file.bytes) {
            try downloads.bucket.put(file.blob, from: copy)
        }
        // The offloader verifies the object, and then no longer counts it as damaged.
        downloads.suspect(file)
    }

    /// Whether this node's last probe reached the store.
    private var isReachable: Bool { cache.reachableStore.withLock { $0 != nil } }

    private func findDamage(in bucket: MediaBucket) throws -> Set<StoredBlob> {
        var damaged = Set(try reports.values.flatMap(\.damaged).filter(node.references))
        for first in stride(from: UInt8.min, through: 240, by: 16) {
            damaged.formUnion(try compare(first...first + 15, of: bucket).damaged)
        }
        return damaged
    }

    private func requireStore() throws -> (state: MediaStoreState, downloads: MediaDownloads) {
        try awaitCommitted()
        if let connection = try connect() { return connection }
        throw AdminFailure.badArgument(
            "The cluster has no media store. Add one with `warbler media store add`."
        )
    }

    /// Compares the listing of some shards with the referenced files.
    func compare(
        _ shards: ClosedRange<UInt8>,
        of bucket: MediaBucket
    ) throws -> (listed: [StoredBlob], damaged: [StoredBlob], orphans: [Digest]) {
        // The cursors must be older than the listing, and the references must be newer.
        let state = try node.mediaStoreState()
        try bucket.checkMarker()
        var sizes = try ParallelTransfers.map(Array(shards), width: 4, bucket.objects)
            .reduce(into: [Digest: Int]()) { $0.merge($1, uniquingKeysWith: max) }
        try bucket.checkMarker()
        let knowsAllFiles = try awaitCommitted()
        var (listed, damaged) = ([StoredBlob](), [StoredBlob]())
        try node.forEachFile(covering: state) { file in
            guard shards.contains(file.blob.withUnsafeBytes { $0[0] }) else { return }
            let size = sizes.removeValue(forKey: file.blob)
            guard state?.isOffloaded(file) == true else { return }
            if size == file.bytes { listed.append(file) } else { damaged.append(file) }
        }
        return (listed, damaged, knowsAllFiles ? Array(sizes.keys) : [])
    }
}
