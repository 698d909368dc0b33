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
        else { throw ArchiveError.damaged("it does not say what it is of") }
        self.manifest = manifest
        order = ItemOrder(partitions: manifest.partitions)
        archive = opened
    }

    package var part: Double { Double(archive.position) / Double(max(archive.count, 1)) }

    package mutating func next() throws -> SnapshotItem? {
        let place = archive.position
        guard var frame = try archive.next() else {
            throw ArchiveError.damaged("it ends at byte \(place), and not as it should")
        }
        defer { Cipher.wipe(&frame) }
        let item: SnapshotItem
        do { item = try SnapshotItem(frame) } catch {
            throw ArchiveError.foreign("what stands at byte \(place) cannot be read: \(error)")
        }
        if case .end(let count, _) = item {
            // Older snapshots have no audit partition.
            let logs = order.ends.keys.count { $0 != .audit }
            let isWhole = count == order.records && logs == Int(manifest.partitions) + 1
            guard isWhole, try archive.next() == nil else {
                throw ArchiveError.damaged(
                    "\(count) records were written, and \(order.records) are here"
                )
            }
            return nil
        }
        guard order.take(item) else {
            throw ArchiveError.damaged("what stands at byte \(place) is out of place")
        }
        return item
    }
}
