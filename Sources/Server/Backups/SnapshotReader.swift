import Encryption
import Primitives

/// Reads a snapshot file from front to back.
package struct SnapshotReader: ~Copyable, RestoreSource {
    package let manifest: SnapshotManifest
    private var archive: ArchiveReader
    private var order: ItemOrder

    package init(_ path: String, with opener: ArchiveOpener) throws {
        var opened = try ArchiveReader(path, with: opener)
        guard let first = try opened.next(),
            case .manifest(let manifest)? = try? SnapshotItem(first)
        else { throw ArchiveError.damaged("the snapshot has no valid manifest") }
        self.manifest = manifest
        order = ItemOrder(partitions: manifest.partitions)
        archive = opened
    }

    package var part: Double { Double(archive.position) / Double(max(archive.count, 1)) }

    package mutating func next() throws -> SnapshotItem? {
        let place = archive.position
        guard var frame = try archive.next() else {
            throw ArchiveError.damaged("the snapshot ends unexpectedly at byte offset \(place)")
        }
        defer { Cipher.wipe(&frame) }
        let item: SnapshotItem
        do { item = try SnapshotItem(frame) } catch {
            throw ArchiveError.foreign("cannot decode the data at byte offset \(place): \(error)")
        }
        if case .end(let count, _) = item {
            // A snapshot has the logs of the data partitions, the control partition and the audit
            // partition.
            let isWhole = count == order.records && order.ends.count == Int(manifest.partitions) + 2
            guard isWhole, try archive.next() == nil else {
                throw ArchiveError.damaged(
                    "the snapshot is inconsistent: it declares \(count) log entries "
                        + "and contains \(order.records)"
                )
            }
            return nil
        }
        guard order.take(item) else {
            throw ArchiveError.damaged("the data at byte offset \(place) is out of sequence")
        }
        return item
    }
}
