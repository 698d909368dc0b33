import BackupFormat
import Synchronization

/// The background deletion of old manifests, and of the objects that no manifest lists.
final class TargetCleaner: Sendable {
    /// The files that must stay in the target.
    struct Kept: Sendable {
        /// The newest manifest in the target.
        let manifest: BackupManifest
        let hasUnfinishedBase: Bool
        /// Whether a restore still reads from the target.
        let isRestoreSource: Bool
    }

    private struct State {
        var kept: Kept?
        /// The number of requests for a search, and its value when the last complete search began.
        var requested = 1
        var searched = 0
        /// The number of the manifest at which older ones are next deleted.
        var pruneAt: UInt64 = 0
    }

    let workers: BackgroundWorkers
    private let state = Mutex(State())

    init(_ workers: BackgroundWorkers) { self.workers = workers }

    /// Starts the deletions that are due.
    ///
    /// - Parameter search: Whether the target may have new objects that the manifest does not list.
    func run(_ access: TargetAccess, keeping kept: Kept, search: Bool) {
        state.withLock { state in
            state.kept = kept
            if search { state.requested += 1 }
        }
        workers.run { [self] in try access.isAllowed() && step(access) }
    }

    private func step(_ access: TargetAccess) throws -> Bool {
        let due = state.withLock { $0 }
        guard let kept = due.kept else { return false }
        let (target, manifest) = (access.target, kept.manifest)
        func remove(_ names: [String]) throws {
            try access.forEach(names) { try target.storage.remove($0) }
        }
        // Until there is a base backup, the remains of another one may be all that is left.
        if due.searched < due.requested, !manifest.bases.isEmpty, !kept.isRestoreSource {
            let files = try target.unlisted(by: manifest, hasUnfinishedBase: kept.hasUnfinishedBase)
            try remove(files.map(\.name))
            state.withLock { $0.searched = due.requested }
            return true
        }
        guard manifest.number >= due.pruneAt else { return false }
        try remove(target.oldManifests(before: manifest, onlyOwnEra: kept.isRestoreSource))
        state.withLock { $0.pruneAt = manifest.number + UInt64(BackupTarget.retainedManifests) }
        return true
    }
}
