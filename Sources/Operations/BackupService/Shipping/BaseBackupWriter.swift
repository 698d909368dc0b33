import BackupFormat
import MultiRaft
import Primitives
import RocksKeyValue

/// A base backup that is being written. It advances one object at a time, so that new log entries
/// are backed up in between. A copy of the value can resume from where it was made.
struct BaseBackupWriter {
    private(set) var base: BaseBackup
    private let writer: BackupChain.Writer
    /// The data to write, or nil once all of it is written. It holds a view of the log database,
    /// which delays compaction.
    private var cut: LogCut<RocksView>?
    private var written = SnapshotSource.Written()

    /// Starts a base backup.
    ///
    /// - Parameter manifest: The backup. None of its log objects may extend beyond `cut`.
    init(of cut: LogCut<RocksView>, for manifest: BackupManifest, at now: WallTime) throws {
        base = BaseBackup(
            manifest.bases.last?.chain.successor ?? BackupChain(.base),
            earliest: try cut.earliestClock(),
            takenAt: now,
            firstMerged: manifest.merged.last + 1,
            logBytes: manifest.logBytes
        )
        writer = BackupChain.Writer(term: manifest.term)
        self.cut = cut
    }

    /// Whether all objects have been written.
    var isWritten: Bool { cut == nil }

    mutating func writeNextObject(with objects: BackupObjectWriter) throws {
        guard let cut else { return }
        let object = base.chain.next(by: writer)
        let result = try objects.writeBase(object, cut, after: written)
        base.chain.add(object)
        base.byteCount += result.byteCount
        written = result.written
        if written.isComplete { self.cut = nil }
    }

    /// Returns whether the base backup can be restored once the log is complete up to `cut`. A Raft
    /// snapshot can be newer than the cut from which it was read.
    func isUsable(withLogUpTo cut: LogCut<RocksView>) -> Bool {
        isWritten && cut.reaches(written.ends) && cut.latestClock >= base.earliest
    }
}
