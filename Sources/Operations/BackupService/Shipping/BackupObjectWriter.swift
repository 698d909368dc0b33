import BackupFormat
import Encryption
import MessageLog
import MultiRaft
import Platform
import Primitives
import RocksKeyValue

/// A writer of single objects to a backup target. An object replaces any file of the same name.
struct BackupObjectWriter: Sendable {
    /// The size at which an object ends, in bytes. Its last item may exceed it.
    static let objectBytes = 32 << 20

    let source: SnapshotSource
    let keys: BackupKeys
    let target: BackupTarget
    let recipient: RecoveryRecipient
    /// Called after each item. It throws to abandon the object.
    var checkNotStopped: @Sendable () throws -> Void = {}

    /// Writes both copies of the keys in a range of IDs and returns their number.
    func writeKeys(_ object: BackupObject, ids: Range<UInt64>) throws -> UInt64 {
        var count: UInt64 = 0
        for name in object.names {
            try write(object, as: name) { archive in
                count = try source.writeKeys(ids, into: &archive)
                return BackupObjectSummary()
            }
        }
        return count
    }

    /// Writes the log entries from after `starts` up to the cut, or as many as fit.
    ///
    /// - Returns: The position that the object reaches, and the size of its items in bytes.
    func writeLog(
        _ object: BackupObject,
        _ cut: LogCut<RocksView>,
        after starts: [PartitionID: LogIndex],
        bytesMax: Int = BackupObjectWriter.objectBytes
    ) throws -> (written: SnapshotSource.Written, byteCount: UInt64) {
        var written = SnapshotSource.Written()
        let byteCount = try write(object) { archive in
            written = try source.write(cut, behind: starts, into: &archive, bytesMax: bytesMax) {
                _ in try checkNotStopped()
            }
            return Self.summary(from: starts, to: written, of: cut)
        }
        return (written, byteCount)
    }

    /// Writes the next object of a base backup.
    ///
    /// - Parameter willUpload: Receives the position that the object reaches, and the size of its
    ///   items in bytes.
    func writeBase(
        _ object: BackupObject,
        _ cut: LogCut<RocksView>,
        after earlier: SnapshotSource.Written,
        bytesMax: Int,
        willUpload: (SnapshotSource.Written, UInt64) throws -> Void
    ) throws {
        try write(object) { archive in
            let header = archive.count
            let written = try source.writeBase(
                cut,
                after: earlier,
                into: &archive,
                bytesMax: bytesMax
            ) { _ in try checkNotStopped() }
            try willUpload(written, UInt64(archive.count - header))
            return Self.summary(from: earlier.ends, to: written, of: cut)
        }
    }

    /// Writes the items of consecutive log objects as one object.
    func write(_ object: BackupObject, joining parts: [BackupObjectContents]) throws {
        try write(object) { archive in
            for frame in parts.flatMap(\.frames) { try archive.write(frame) }
            var summary = parts.last?.summary ?? BackupObjectSummary()
            summary.starts = parts.first?.summary.starts ?? [:]
            return summary
        }
    }

    private static func summary(
        from starts: [PartitionID: LogIndex],
        to written: SnapshotSource.Written,
        of cut: LogCut<RocksView>
    ) -> BackupObjectSummary {
        .init(starts: starts, ends: written.ends, clock: written.isComplete ? cut.clock : .zero)
    }

    /// Writes an object and its parity. Returns the size of the items that `body` wrote, in bytes.
    @discardableResult
    private func write(
        _ object: BackupObject,
        as name: String? = nil,
        _ body: (inout ArchiveWriter) throws -> BackupObjectSummary
    ) throws -> UInt64 {
        let copy = object.parityName.map { _ in Shared<[UInt8]>([]) }
        let byteCount = try target.storage.put(name ?? object.name) {
            (draft: consuming FileDraft) in
            var archive = try ArchiveWriter(
                draft,
                as: object.signedName,
                for: recipient,
                and: object.kind == .keys ? nil : keys.recordsKey,
                signedBy: keys.signer,
                copy: copy
            )
            let header = archive.count
            let summary = try body(&archive)
            let byteCount = UInt64(archive.count - header)
            try archive.finish(summary.encoded)
            return byteCount
        }
        if let name = object.parityName, let copy {
            try target.storage.write(Parity.encode(copy.withLock { $0 }), as: name)
        }
        return byteCount
    }
}
