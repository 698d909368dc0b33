import BackupFormat
import Blobs
import ClusterService
import Encryption
import Homeserver
import Media
import MultiRaft
import Platform
import Primitives
import Projections

/// The media check of a restore drill. It verifies the name and size of every referenced file in
/// the backup, and the contents of a sample.
struct DrillMediaCheck {
    /// The size of the random sample. Each drill takes a new one, so spreading corruption is found
    /// over several weeks.
    private static let readMax = 100
    private static let readBytesMax = 256 << 20

    let source: SnapshotSource
    let target: BackupTarget
    /// The manifest as it was before the check began.
    let manifest: BackupManifest

    private struct Found {
        var present: [StoredBlob] = []
        var missing: [StoredBlob] = []
    }

    /// Throws if files are missing or corrupt, after shipping again those that have a copy.
    func check(_ checkNotStopped: @escaping @Sendable () throws -> Void) throws {
        var found = try compareListing()
        if found.missing.count > manifest.files.waiting {
            // This node may not have applied recent deletions yet. Files belong to accounts.
            let node = source.node
            _ = try blocking { try await node.readBarrierOfAccounts() }
            found = try compareListing()
        }
        var wrong = found.missing.count > manifest.files.waiting ? found.missing : []
        var read = 0
        var sample: [StoredBlob] = []
        for file in found.present.shuffled().prefix(Self.readMax)
        where read == 0 || read + file.bytes <= Self.readBytesMax {
            read += file.bytes
            sample.append(file)
        }
        let damaged = try ParallelTransfers.map(sample) { [source, target] file -> StoredBlob? in
            try checkNotStopped()
            do {
                return try target.isIntact(file.blob, bytes: file.bytes) ? nil : file
            } catch {
                // The file was deleted meanwhile, both locally and in the backup.
                guard try source.node.references(file) else { return nil }
                throw error
            }
        }
        wrong += damaged.compactMap { $0 }
        guard let first = wrong.first else { return }
        var repaired = 0
        for file in wrong {
            try checkNotStopped()
            do {
                guard let copy = try source.intactCopy(of: file) else { continue }
                try target.put(file.blob, from: copy)
                repaired += 1
            } catch is BlobError { continue }
        }
        throw ArchiveError.corrupt(
            "uploaded files in the backup were missing or corrupt (\(wrong.count) "
                + "affected, \(repaired) copied to the backup again), for example "
                + "media/\(first.blob)"
        )
    }

    /// Compares the target's files with the log entries that the manifest covers.
    private func compareListing() throws -> Found {
        let listing = try target.media()
        var found = Found()
        for partition in source.node.map.all {
            let end = manifest.ends[partition] ?? .zero
            try source.node.readBlobChanges(of: partition) { changes, last in
                for change in changes where change.index <= end {
                    guard let file = change.file(in: partition) else { continue }
                    if listing[file.blob] == file.bytes {
                        found.present.append(file)
                    } else if source.replicator?.isLost(change.blob) != true {
                        found.missing.append(file)
                    }
                }
                return last < end
            }
        }
        return found
    }
}
