import Blobs
package import Homeserver
package import Media
import MultiRaft
import NodeStorage
import Partitions
package import Primitives
import Projections

/// The media store of the current timeline, as this node's replicas describe it.
package struct MediaStoreState: Sendable {
    package let row: MediaStoreRow
    /// The applied index of the control partition.
    package let index: LogIndex
    /// The valid cursor of each partition with accounts that is in service.
    package fileprivate(set) var cursors: [PartitionID: MediaStoreRow.Cursor] = [:]

    /// Returns the index up to which the store has a partition's files.
    package func end(of partition: PartitionID) -> LogIndex {
        cursors[partition]?.offloaded ?? .zero
    }

    package func isOffloaded(_ file: StoredBlob) -> Bool { file.index <= end(of: file.partition) }
}

extension BlobChange {
    /// Returns the added file, or nil if the change is a removal.
    package func file(in partition: PartitionID) -> StoredBlob? {
        size.map { StoredBlob(blob, size: $0, in: partition, at: index) }
    }
}

extension RocksNode {
    /// Returns the state of the media store, or nil if this timeline has none.
    ///
    /// - Parameter only: The only partition whose cursor is needed.
    package func mediaStoreState(only: PartitionID? = nil) throws -> MediaStoreState? {
        let view = view()
        let control = view.reader(.control)
        guard let row = try control.mediaStore(), row.timeline == timeline.number else {
            return nil
        }
        var state = MediaStoreState(row: row, index: try control.applied?.index ?? .zero)
        for partition in only.map({ [$0] }) ?? accountPartitions {
            state.cursors[partition] = try? row.cursor(of: partition, in: view.reader(partition))
        }
        return state
    }

    /// Calls `body`, which must be fast, with every file that the local replicas reference.
    ///
    /// - Parameter state: If given, the call throws unless the replicas have reached its cursors.
    package func forEachFile(
        covering state: MediaStoreState? = nil,
        _ body: (StoredBlob) -> Void
    ) throws {
        for partition in accountPartitions {
            // With a single view, a rebuild of the replica cannot end the list early.
            let rows = view().reader(partition)
            let cursor = try state?.row.cursor(of: partition, in: rows)
            // A replica that is being rebuilt may be in an earlier history, which has no cursor.
            let end = max(cursor?.offloaded ?? .zero, state?.end(of: partition) ?? .zero)
            guard try rows.applied?.index ?? .zero >= end else {
                throw BlobError(.system, "partition \(partition) is catching up; try again later")
            }
            var changes = try rows.blobChanges(after: .zero, limit: 1_000)
            while let last = changes.last {
                for file in changes.compactMap({ $0.file(in: partition) }) { body(file) }
                changes = try rows.blobChanges(after: last.index, limit: 1_000)
            }
        }
    }

    /// Returns true unless the local replica shows that a file was purged or never added.
    package func references(_ file: StoredBlob) throws -> Bool {
        guard map.isData(file.partition), file.index > .zero else { return false }
        let rows = view().reader(file.partition)
        guard try rows.applied?.index ?? .zero >= file.index else { return true }
        return try rows.blobChanges(after: LogIndex(file.index.raw - 1), limit: 1)
            .contains { $0.file(in: file.partition) == file }
    }
}
