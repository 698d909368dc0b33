package import Homeserver
import MultiRaft
import NodeStorage
package import Primitives

/// Reads the changes to a partition's uploaded files in batches.
extension RocksNode {
    private static var blobChangeBatchSize: Int { 1_000 }

    /// Reads the additions and deletions of a partition's uploaded files after an index, in order
    /// and in batches.
    ///
    /// Each batch uses a new view, because copying files is slow and an old view prevents the store
    /// from reclaiming space.
    ///
    /// - Parameter body: Receives all changes up to an index, and returns whether to continue.
    /// - Returns: Whether all changes were read.
    @discardableResult
    package func readBlobChanges(
        of partition: PartitionID,
        after index: LogIndex = .zero,
        _ body: (_ changes: [BlobChange], _ end: LogIndex) throws -> Bool
    ) throws -> Bool {
        var after = index
        while true {
            let changes = try view().reader(partition)
                .blobChanges(after: after, limit: Self.blobChangeBatchSize)
            guard let last = changes.last else { return true }
            guard try body(changes, last.index) else { return false }
            after = last.index
        }
    }
}
