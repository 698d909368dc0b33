import Blobs
package import Encryption
import Platform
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
    /// The number of uploaded files that the restored data refers to.
    package var fileCount: Int { files.needed.count }
    package var fileSizes: [Digest: Int] { files.needed }
    /// The damaged files that their parity has made up for so far.
    package var rebuiltFiles: [String] { target.rebuiltFiles }

    /// Copies the files of which `destination` has no intact copy yet.
    package func copyMedia(to destination: some FileDestination, width: Int) throws -> FileDamage {
        // A failed transfer fails the whole restore, which is then retried. A corrupt file must not
        // prevent everything else from being restored.
        try checkFiles("Restoring uploaded files", width: width) {
            [target, otherTargets] blob, bytes, isListed in
            if try destination.has(blob, bytes: bytes) { return true }
            let directory = destination.directory
            let isCopied =
                try isListed
                && target.confirmingAbsence { try target.copy(blob, bytes: bytes, to: directory) }
                || otherTargets.contains {
                    (try? $0.copy(blob, bytes: bytes, to: directory)) == true
                }
            if isCopied { try destination.store(blob) }
            return isCopied
        }
    }

    /// Reads all uploaded files that the backup refers to. Returns their number and the damage.
    package func verifyFiles(showsProgress: Bool) throws -> (count: Int, damage: FileDamage) {
        let activity = showsProgress ? "Verifying uploaded files" : nil
        let damage = try checkFiles(activity) { [target] blob, bytes, isListed in
            try isListed && target.isIntact(blob, bytes: bytes)
        }
        return (fileCount, damage)
    }

    /// Reads the files in parallel.
    ///
    /// - Parameter activity: The label of the progress on standard error, or nil to print none.
    private func checkFiles(
        _ activity: String?,
        width: Int = ParallelTransfers.countMax,
        _ read: @escaping @Sendable (_ blob: Digest, _ bytes: Int, _ isListed: Bool) throws -> Bool
    ) throws -> FileDamage {
        let needed = Array(files.needed)
        var listing: [Digest: Int] = [:]
        _ = try target.confirmingAbsence {
            listing = try target.media()
            return needed.isEmpty || !listing.isEmpty
        }
        let start = WallTime.now
        let progress = Shared((count: 0, shownAt: start))
        let results = try ParallelTransfers.map(needed, width: width) { [listing] file -> Bool in
            let isIntact = try read(file.key, file.value, listing[file.key] != nil)
            progress.withLock { progress in
                progress.count += 1
                let (done, now) = (progress.count, WallTime.now)
                guard let activity, now > progress.shownAt.adding(milliseconds: 1_000) else {
                    return
                }
                progress.shownAt = now
                let left = Int(now.milliseconds(since: start)) * (needed.count - done) / done
                printNotice(
                    "\(activity): \(done) of \(needed.count), about \(left / 1_000) s remaining"
                )
            }
            return isIntact
        }
        var damage = FileDamage()
        for (file, isIntact) in zip(needed, results) where !isIntact {
            // SFTP and WebDAV show the beginning of a file whose upload has not finished.
            let mayBePending = target.isRemote && damage.missing < newest.files.waiting
            let isMissing =
                listing[file.key].map { $0 == 0 || $0 < file.value && mayBePending } ?? true
            if isMissing { damage.missing += 1 } else { damage.corrupt += 1 }
            damage.example = BackupTarget.name(of: file.key)
        }
        return damage
    }

    /// Verifies the files that a restore of the newest data does not read, such as older base
    /// backups. Returns the names of the damaged ones, except those that are known to be lost.
    package func verifyRemainingObjects() throws -> [String] {
        let read = Set(plan.objects)
        let remaining = last.restorableObjects.filter {
            !read.contains($0) && !last.check.isLost($0)
        }
        var damaged: [BackupObject] = []
        for object in target.downloading(remaining) {
            if try !target.isIntact(object, with: credentials) { damaged.append(object) }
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
