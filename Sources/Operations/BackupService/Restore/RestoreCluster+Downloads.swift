import AdminProtocol
import BackupFormat
import Configuration
import Glibc
import NodeStorage
import Platform
import Primitives

/// The state that lets an interrupted restore continue, and the hand-over of the uploaded files to
/// the running node.
extension RestoreCluster {
    /// Returns the path of the cache of downloaded objects.
    static func downloads(in directory: String) -> String { directory + "/restoring-objects" }

    private var cache: String { Self.downloads(in: configuration.data.directory) }
    /// The directory for files in transit. The system's temporary directory may be in memory.
    private var spool: String { cache + "/spool" }

    /// Locks the data directory and clears an interrupted restore. Throws if it has other data.
    func claimDirectory() throws {
        let directory = configuration.data.directory
        if !isClaimed.withLock({ $0 }) { try NodeFiles.claimDirectory(directory) }
        isClaimed.withLock { $0 = true }
        if access(RestoreMarker.path(in: directory), F_OK) == 0 {
            try clear(directory)
        } else if try RecoveredDirectory.hasData(in: directory) {
            throw StartFailure(
                .restoreData,
                """
                Cannot restore into \(directory), because it already contains server data. \
                Nothing was changed. To start the server with the existing data, run \
                `warbler setup`. To keep that data and restore into another directory, add \
                `--data NEW-DIR` to `warbler restore`. To delete the data permanently, run \
                `warbler setup --uninstall --purge`.
                """
            )
        }
    }

    /// Opens a target once for all attempts. The objects of a remote are cached in the data
    /// directory, except in a dry run.
    func openTarget(_ name: String, of recovery: RecoveryFile) throws -> BackupTarget {
        if let target = opened.withLock({ $0[ByteString(name)] }) { return target }
        var target = try recovery.open(name, spoolParent: options.dryRun ? nil : spool)
        if target.isRemote, !options.dryRun {
            // An object that an attacker has overwritten must not reach a restore with `--as-of`.
            let scope = "\(recovery.asOf?.milliseconds ?? 0) \(name)"
            target = target.caching(in: cache, scope: scope)
        }
        opened.withLock { $0[ByteString(name)] = target }
        return target
    }

    /// Opens the location in `--media-store`, if there is one.
    func openMediaStore(with recovery: RecoveryFile) throws -> NewMediaStore? {
        guard let name = options.mediaStore else { return nil }
        return try NewMediaStore.using {
            try NewMediaStore(name, of: recovery, directory: cache, spool: spool)
        }
    }

    /// Creates the cache if the restore can read from a remote or writes to a media store.
    func prepareDownloads(for recovery: RecoveryFile) throws {
        let names = location.map { [$0] } ?? recovery.targets
        let isRemote = names.contains { RecoveryFile.remote(of: $0) != nil }
        guard !options.dryRun, isRemote || options.mediaStore != nil else { return }
        try claimDirectory()
        try NodeFiles.createDirectory(cache)
        try NodeFiles.createDirectory(spool)
        Spool.removeLeftovers(in: spool)
    }

    /// Deletes the cache. If that fails, the node deletes it when it starts.
    func removeDownloads() {
        guard !options.dryRun else { return }
        try? removeTree(cache)
    }

    /// Returns the sources from which the node downloads the uploaded files, or nil if the restore
    /// copies them itself. It does so from a directory, which the sandboxed service may not see.
    ///
    /// - Parameter names: The target that is restored, followed by the other targets.
    func fileSources(_ names: [String], of recovery: RecoveryFile) throws -> FileSources? {
        guard !options.waitForFiles, try openTarget(names[0], of: recovery).isRemote else {
            return nil
        }
        return FileSources(try names.map(recovery.fileSource), asOf: recovery.asOf)
    }
}
