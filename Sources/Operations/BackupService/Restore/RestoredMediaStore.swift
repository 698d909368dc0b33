import BackupFormat
import Homeserver
import Primitives

/// The media store of a new timeline. Without one, the restored row has no effect.
enum RestoredMediaStore {
    /// The new store of a restore. Unless it is filled, the running node moves the files there.
    case new(MediaStoreRow, access: String, isFilled: Bool)
    /// The store of the cluster that has lost its quorum, with that cluster's outbox floors and
    /// the restarts of its partitions.
    case kept([PartitionID: (floor: UInt64, restarts: [PartitionRestart])])

    /// Returns the row for the new timeline, or nil if it has no store.
    ///
    /// - Parameter last: The last row in the restored log.
    /// - Parameter floors: The outbox floor of each data partition in the new timeline.
    /// - Parameter ends: The last index of each log of which no other version exists.
    func row(
        after last: MediaStoreRow?,
        timeline: UInt64,
        floors: [PartitionID: UInt64],
        ends: [PartitionID: LogIndex],
        keys: RestoredServerKeys
    ) throws -> MediaStoreRow? {
        switch self {
        case .new(var row, let access, let isFilled):
            row.access = try keys.backupKeys().seal(access: access)
            for (partition, floor) in floors {
                let end = ends[partition] ?? .zero
                row.cursors[partition] = .init(
                    history: floor,
                    offloaded: isFilled ? end : .zero,
                    purged: end
                )
            }
            return row
        case .kept(let earlier):
            guard var row = last, row.timeline + 1 == timeline else { return nil }
            row.timeline = timeline
            for (partition, floor) in floors {
                // The new timeline reuses the indexes of the lost entries.
                let end = ends[partition] ?? .zero
                let old = row.cursor(
                    of: partition,
                    history: earlier[partition]?.floor ?? .max,
                    restarts: earlier[partition]?.restarts ?? []
                )
                row.cursors[partition] = .init(
                    history: floor,
                    offloaded: min(old.offloaded, end),
                    purged: min(old.purged, end)
                )
            }
            return row
        }
    }
}
