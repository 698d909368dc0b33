import BackupFormat
import ClusterService
import Encryption
import Homeserver
import Media
import MultiRaft
import Platform
import Primitives
import Projections

/// The differences between the uploaded files of this node and those in a backup target.
struct MediaInventory: Sendable {
    /// The index up to which each partition's blob changes have been processed.
    private(set) var seen: [PartitionID: LogIndex]
    /// The files that the target lacks, and since when.
    var pending: [Digest: (file: StoredBlob, since: WallTime)] = [:]
    /// The time in each purge marker of the target.
    var markers: [Digest: WallTime] = [:]
    /// The purged files that have no marker yet.
    var unmarked: Set<Digest> = []
    /// The markers of files that are in use again, which happens after a restore.
    var revived: [Digest: WallTime] = [:]
    /// The files in the target that only an earlier timeline or an abandoned upload has used.
    var unreferenced: Set<Digest> = []

    /// Creates an inventory of only the changes after `ends`.
    init(after ends: [PartitionID: LogIndex]) { seen = ends }

    /// Lists the target and compares it with all files of the node.
    init(comparing target: BackupTarget, with source: SnapshotSource) throws {
        seen = [:]
        try target.prepareMedia()
        let listing = try target.media()
        markers = try target.purgeMarkers()
        unreferenced = Set(listing.keys).subtracting(markers.keys)
        try collectChanges(of: source, listing: listing)
    }

    /// Records the uploads and purges since the last call.
    mutating func collectChanges(of source: SnapshotSource, listing: [Digest: Int]? = nil) throws {
        let now = WallTime.now
        for partition in source.node.map.all {
            let behind = seen[partition] ?? .zero
            try source.node.readBlobChanges(of: partition, after: behind) { changes, end in
                for change in changes {
                    let blob = change.blob
                    unreferenced.remove(blob)
                    guard let file = change.file(in: partition) else {
                        pending[blob] = nil
                        let isStored = listing.map { $0[blob] != nil } ?? true
                        if isStored, markers[blob] == nil { unmarked.insert(blob) }
                        continue
                    }
                    unmarked.remove(blob)
                    if let time = markers.removeValue(forKey: blob) { revived[blob] = time }
                    if listing?[blob] != file.bytes { pending[blob] = (file, now) }
                }
                seen[partition] = end
                return true
            }
        }
    }
}
