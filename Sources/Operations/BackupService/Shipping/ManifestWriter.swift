import BackupFormat
import Platform
import Primitives

/// A writer of manifests that updates `manifest-copy` only hourly in a versioned bucket.
///
/// The file would otherwise get 43,200 versions per day, and MinIO rewrites all versions of a small
/// file on every write.
struct ManifestWriter {
    private static let copyMilliseconds: UInt64 = 3_600_000

    private var isVersioned = false
    private var nextCopy = MonotonicTime.zero

    mutating func write(
        _ manifest: BackupManifest,
        to target: BackupTarget,
        signedBy signer: BackupSigner
    ) throws {
        let isDue = nextCopy <= .now
        try target.write(manifest, signedBy: signer, withCopy: isDue || !isVersioned)
        guard isDue else { return }
        isVersioned = target.keepsVersions
        nextCopy = MonotonicTime.now.adding(milliseconds: Self.copyMilliseconds)
    }

    /// Writes a manifest that continues the backup of a stolen signer. A thief may have forged its
    /// predecessor, so only the writer's own manifests are deleted.
    mutating func write(
        _ manifest: BackupManifest,
        to target: BackupTarget,
        as interim: BackupKeys.Interim
    ) throws {
        // A merge drops the small objects of the stolen signer if this node lacks their entries.
        guard !manifest.needsBase, manifest.damagedObjects.isEmpty else { return }
        try write(manifest, to: target, signedBy: interim.manifestSigner)
        guard manifest.number.isMultiple(of: UInt64(BackupTarget.retainedManifests)) else { return }
        for name in try target.oldManifests(before: manifest, onlyOwnEra: true)
        where name > interim.predecessor {
            try target.storage.remove(name)
        }
    }
}
