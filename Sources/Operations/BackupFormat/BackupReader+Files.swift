package import Blobs
import Encryption
import Primitives

/// The number of uploaded files that a backup refers to but cannot supply.
package struct FileDamage: Hashable, Sendable {
    package var missing = 0
    package var corrupt = 0
    /// The name of one such file in the target.
    package var example: String?

    package init() {}

    package var isEmpty: Bool { missing + corrupt == 0 }
}

/// The copying and verification of uploaded files. All items must have been read before.
extension BackupReader {
    package func copyMedia(
        to directory: BlobDirectory,
        _ progress: (_ percent: Int) -> Void
    ) throws -> FileDamage {
        // A failed transfer fails the whole restore, which is then retried. A corrupt file must not
        // prevent everything else from being restored.
        try checkFiles(progress) { blob, bytes, isListed in
            try isListed && target.copy(blob, bytes: bytes, to: directory)
                || otherTargets.contains {
                    (try? $0.copy(blob, bytes: bytes, to: directory)) == true
                }
        }
    }

    /// Reads all uploaded files that the backup refers to. Returns their number and the damage.
    package func verifyFiles(
        _ progress: (_ percent: Int) -> Void
    ) throws -> (count: Int, damage: FileDamage) {
        let damage = try checkFiles(progress) { blob, bytes, isListed in
            try isListed && target.isIntact(blob, bytes: bytes)
        }
        return (files.needed.count, damage)
    }

    private func checkFiles(
        _ progress: (_ percent: Int) -> Void,
        _ read: (_ blob: Digest, _ bytes: Int, _ isListed: Bool) throws -> Bool
    ) throws -> FileDamage {
        let (listing, needed) = (try target.media(), files.needed)
        let totalBytes = needed.values.reduce(1, +)
        var (done, damage) = (0, FileDamage())
        for (blob, bytes) in needed {
            if try !read(blob, bytes, listing[blob] != nil) {
                if listing[blob] == nil { damage.missing += 1 } else { damage.corrupt += 1 }
                damage.example = BackupTarget.name(of: blob)
            }
            done += bytes
            progress(Int(Double(done) * 100 / Double(totalBytes)))
        }
        return damage
    }

    /// Verifies the files that a restore of the newest data does not read, such as older base
    /// backups. Returns the names of the damaged ones, except those that are known to be lost.
    package func verifyRemainingObjects() throws -> [String] {
        let read = Set(plan.objects)
        var damaged = try last.restorableObjects.filter {
            try !read.contains($0) && !last.check.isLost($0)
                && !target.isIntact($0, with: credentials)
        }
        // A running cluster may have deleted expired objects in the meantime.
        if !damaged.isEmpty, let current = try target.newestManifest(signedBy: credentials.signer) {
            let listed = Set(current.restorableObjects)
            damaged.removeAll { !listed.contains($0) }
        }
        // The copy is missing if the server stopped while it wrote its first manifest.
        let manifests = try target.damagedManifests(upTo: last, signedBy: credentials.signer)
        return damaged.map(\.name)
            + manifests.filter { $0 != BackupTarget.manifestCopy || last.number > 1 }
    }
}
