package import Homeserver
import MultiRaft
package import Primitives

extension RocksNode {
    private static var notesTogether: Int { 1_000 }

    /// Tells what came and went of a partition's uploaded files behind an index, in order and some at a time. Each time
    /// the rows are looked at anew: who copies files takes long, and an old view keeps the store from clearing up.
    ///
    /// - Parameter body: is given all up to an index, and says whether to go on.
    /// - Returns: whether that was all there is.
    @discardableResult
    package func readBlobNotes(
        of partition: PartitionID,
        behind index: LogIndex = .zero,
        _ body: (_ notes: [BlobNote], _ end: LogIndex) throws -> Bool
    ) throws -> Bool {
        var behind = index
        while true {
            let notes = try view().reader(partition)
                .blobNotes(behind: behind, limit: Self.notesTogether)
            guard let last = notes.last else { return true }
            guard try body(notes, last.index) else { return false }
            behind = last.index
        }
    }
}
