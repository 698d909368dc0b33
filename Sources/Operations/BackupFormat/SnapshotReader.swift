import Encryption
import Primitives

/// A restore source that reads a snapshot file sequentially.
package struct SnapshotReader: ~Copyable, RestoreSource {
    package let manifest: SnapshotManifest
    private var archive: ArchiveReader
    private var order: ItemOrderValidator

    package init(_ path: String, with credentials: ArchiveCredentials) throws {
        var opened = try ArchiveReader(path, with: credentials)
        let first = try opened.next() ?? []
        try ArchiveError.checkSupported(SnapshotItem.level(ofManifest: first) ?? .lowest)
        guard case .manifest(let manifest)? = try? SnapshotItem(first) else {
            throw ArchiveError.corrupt("the snapshot has no valid manifest")
        }
        self.manifest = manifest
        order = ItemOrderValidator(partitions: manifest.partitions)
        archive = opened
    }

    package var isSnapshotFile: Bool { true }
    package var isConsistentCut: Bool { true }

    /// Pins cover only the files of backup targets.
    package var hasStolenSignature: Bool { false }

    package var progress: Double { Double(archive.position) / Double(max(archive.count, 1)) }

    package var bytesRead: Int { archive.position }

    package mutating func next() throws -> SnapshotItem? {
        let offset = archive.position
        guard var frame = try archive.next() else {
            throw ArchiveError.corrupt("the snapshot ends unexpectedly at byte offset \(offset)")
        }
        defer { Cipher.wipe(&frame) }
        let item: SnapshotItem
        do { item = try SnapshotItem(frame) } catch {
            throw ArchiveError.unrecognized(
                "cannot decode the data at byte offset \(offset): \(error)"
            )
        }
        if case .end(let count, _) = item {
            // A snapshot has the logs of the data partitions, the control partition and the audit
            // partition.
            let isComplete =
                count == order.records && order.ends.count == Int(manifest.partitions) + 2
            guard isComplete, try archive.next() == nil else {
                throw ArchiveError.corrupt(
                    "the snapshot is inconsistent: it declares \(count) log entries "
                        + "and contains \(order.records)"
                )
            }
            return nil
        }
        guard order.take(item) else {
            throw ArchiveError.corrupt("the data at byte offset \(offset) is out of sequence")
        }
        return item
    }
}
