import AdminProtocol
import BackupFormat
import Blobs
import ClusterService
import Encryption
package import Homeserver
import Media
import MultiRaft
import Platform
import Primitives
import Projections

/// The transfers between the media store and the backups. All of them block.
extension SnapshotSource {
    /// The number of files that are in transit at once.
    static let transfersMax = 4
    /// The number of lost files that a repair names.
    private static let namedFilesMax = 100

    /// Returns an intact copy of a file from the disk or the media store, or nil if neither has one.
    ///
    /// - Throws: During an outage of the store, so that no caller omits the file.
    func intactCopy(of file: StoredBlob) throws -> BlobFile? {
        let local = try? media.file(file.blob)
        if (try? local?.digest()) == file.blob { return local }
        // The files of a running restore would fill the disk, because they cannot be evicted yet.
        guard let mediaStore, let state = try mediaStore.connect()?.state,
            state.isOffloaded(file) || !isRestoringFiles()
        else {
            if local != nil { replicator?.repair(file.blob) { _ in } }
            return nil
        }
        do { return try mediaStore.library.verifiedFile(file) } catch let error as BlobError
            where error.cause == .missing
        { return nil }
    }

    /// Replaces the missing and corrupt objects of the media store with copies from this node or
    /// from the backup targets.
    ///
    /// - Parameter progress: Receives the number of processed objects and the total.
    /// - Returns: The number of repaired objects, the number of those of which no copy was found,
    ///   and the IDs of some of the latter.
    /// - Throws: After all other repairs, if a target that may have a needed copy is unreadable.
    package func repairMediaStore(
        progress: (_ done: Int, _ total: Int) -> Void = { _, _ in }
    ) throws -> (repaired: Int, lost: Int, lostIDs: [MediaID]) {
        guard let mediaStore else { return (0, 0, []) }
        let damaged = Array(try mediaStore.beginRepair())
        let failure = Shared<String?>(nil)
        let plans = damaged.isEmpty ? [] : try node.view().reader(.control).backupPlans()
        let targets = plans.compactMap { backup -> (name: String, target: BackupTarget)? in
            do {
                let target = try open(backup.target, by: backup.plan, fence: nil)
                try target.requireBackup()
                return (backup.target, target)
            } catch {
                failure.withLock { $0 = "\(backup.target): \(error)" }
                return nil
            }
        }
        @Sendable func repair(_ file: StoredBlob) throws -> Bool {
            var copy = try? media.file(file.blob)
            if (try? copy?.digest()) != file.blob { copy = nil }
            for (name, target) in targets where copy == nil {
                do { copy = try target.download(file.blob, bytes: file.bytes, in: media) } catch {
                    failure.withLock { $0 = "\(name): \(error)" }
                }
            }
            if let copy { try mediaStore.repair(file, from: copy) }
            return copy != nil
        }
        var lost: [StoredBlob] = []
        for start in stride(from: 0, to: damaged.count, by: ParallelTransfers.countMax) {
            let batch = Array(damaged[start...].prefix(ParallelTransfers.countMax))
            lost += try ParallelTransfers.map(batch, width: Self.transfersMax) {
                try repair($0) ? [] : [$0]
            }.joined()
            progress(start + batch.count, damaged.count)
        }
        let repaired = damaged.count - lost.count
        if !lost.isEmpty, let reason = failure.withLock({ $0 }) {
            throw AdminFailure(
                .backupTarget,
                "Repaired \(repaired) of \(damaged.count) objects. Cannot read the backup target "
                    + "\(reason). Run the command again when the target is available."
            )
        }
        let ids = try Dictionary(grouping: lost.prefix(Self.namedFilesMax), by: \.partition)
            .flatMap { try node.view().reader($0).mediaIDs(storedIn: Set($1.map(\.blob))) }
        return (repaired, lost.count, ids)
    }
}
