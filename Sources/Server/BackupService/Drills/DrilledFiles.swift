import Backups
import Blobs
import Encryption
import Homeserver
import Keyspace
import MultiRaft
import NodeRuntime
import Primitives
import Platform

/// Uploaded files of a backup that is restored for practice: whether all that the records name are there, by name and size,
/// and whether some of them are what was written.
struct DrilledFiles {
    /// Read anew each time, by chance: with the weeks, damage that spreads is found.
    private static let readMax = 100
    private static let readBytesMax = 256 << 20

    let source: SnapshotSource
    let place: BackupTarget
    /// As it was before anything was looked at.
    let manifest: BackupManifest

    private struct Found {
        var whole: [(blob: Digest, bytes: Int)] = []
        var lacking: [Digest] = []
    }

    /// Throws where something is wrong, after it was shipped again as far as this node has it.
    func check(_ goOn: () throws -> Void) throws {
        var found = try look()
        if found.lacking.count > manifest.files.waiting {
            // Those that were removed meanwhile: this node may not have heard of it.
            let node = source.node
            try blocking { try await node.readBarrier(node.map.all) }
            found = try look()
        }
        var wrong = found.lacking.count > manifest.files.waiting ? found.lacking : []
        var read = 0
        for (blob, bytes) in found.whole.shuffled().prefix(Self.readMax) {
            guard read == 0 || read + bytes <= Self.readBytesMax else { continue }
            try goOn()
            read += bytes
            do {
                if try !place.isWhole(blob) { wrong.append(blob) }
            } catch {
                // It was removed meanwhile, here as there.
                guard source.media.has(blob) else { continue }
                throw error
            }
        }
        guard let first = wrong.first else { return }
        var mended = 0
        for blob in wrong where source.media.has(blob) {
            try goOn()
            do {
                try place.put(blob, from: source.media)
                mended += 1
            } catch is BlobError { continue }
        }
        throw ArchiveError.damaged(
            "uploaded files in the backup were missing or corrupt (\(wrong.count) "
                + "affected, \(mended) copied to the backup again), for example "
                + "media/\(first)"
        )
    }

    /// Holds what is there against the records that the manifest names.
    private func look() throws -> Found {
        let there = try place.media()
        var found = Found()
        for partition in source.node.map.all {
            let end = manifest.ends[partition] ?? .zero
            try source.node.readBlobNotes(of: partition) { notes, last in
                for note in notes where note.index <= end {
                    guard let size = note.size else { continue }
                    let bytes = BlobFolder.fileSize(of: Int(clamping: size))
                    if there[note.blob] == bytes {
                        found.whole.append((note.blob, bytes))
                    } else if source.keeper?.isLost(note.blob) != true {
                        found.lacking.append(note.blob)
                    }
                }
                return last < end
            }
        }
        return found
    }
}
