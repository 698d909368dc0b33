import AdminProtocol
import BackupFormat
import BackupService
import Encryption
import MatrixModel
import MultiRaft
import NodeStorage
import Platform
import Primitives

/// The commands for snapshots of the whole cluster.
extension AdminCommands {
    /// Returns the server name and the public signing key, which identify the cluster in a recovery
    /// file.
    func showSigner() throws -> SignerResponse {
        let keys = try source.backupKeys
        return SignerResponse(
            serverName: node.serverName,
            signer: hexadecimal(keys.anchor.bytes),
            stolenSigners: keys.stolen.isEmpty ? nil : keys.stolen.map { hexadecimal($0.bytes) }
        )
    }

    /// Writes all data, up to now or the requested time, to one file that only the recovery key can
    /// decrypt.
    ///
    /// - Parameter outputFile: The file that the CLI has opened. The node never opens the path,
    ///   because a sandboxed service sees another file system than the administrator does.
    func exportSnapshot(
        _ request: SnapshotRequest,
        to outputFile: Int32?,
        _ progress: (JSONValue) -> Void
    ) throws -> SnapshotResponse {
        let path = request.file
        let recipient = try recipient(from: request.recipient)
        guard let outputFile else {
            throw AdminFailure.badArgument(
                "The request contains no open file for the snapshot. Check that `warbler` and the "
                    + "node have the same version."
            )
        }
        guard !source.isRestoringFiles() else {
            throw AdminFailure(
                .backupTarget,
                "The snapshot would lack the uploaded files that this node is still restoring. Wait "
                    + "until `warbler status` no longer lists them."
            )
        }
        do {
            var cut = try node.cutLogs()
            if let timeText = request.to {
                guard let time = parseUTC(timeText, toEndOfSecond: true) else {
                    throw AdminFailure(
                        .restoreTime,
                        "Invalid time \(timeText). Specify an RFC 3339 time, such as "
                            + "\(utc(cut.clock))."
                    )
                }
                let end = HybridTimestamp(time, counter: .max)
                guard end >= (try source.beginning() ?? .zero) else {
                    throw AdminFailure(
                        .restoreTime,
                        "The server did not exist yet at \(timeText). Specify a later "
                            + "time."
                    )
                }
                let earliest = cut.earliestClock()
                guard end >= earliest else {
                    throw AdminFailure(
                        .restoreTime,
                        "The node keeps no history before \(utc(earliest)). Specify a "
                            + "later time, or restore \(timeText) from a backup."
                    )
                }
                cut = try cut.ending(at: end)
            }
            let manifest = try source.manifest(at: cut.clock)
            let draft = try FileDraft(writingTo: outputFile, name: path)
            var archive = try ArchiveWriter(
                draft,
                for: recipient,
                signedBy: source.backupKeys.signer
            )
            try archive.write(SnapshotItem.manifest(manifest).encoded)
            try source.writeKeys(1..<manifest.nextKeyID, into: &archive)
            let totalEntries = max(cut.entryCount, 1)
            var lastReport = WallTime.now
            let written = try source.writeBase(cut, into: &archive) { count in
                guard WallTime.now > lastReport.adding(milliseconds: 1_000) else { return }
                lastReport = WallTime.now
                progress(["percent": .integer(Int64(count * 100 / totalEntries))])
            }
            let missingFiles = try source.writeMedia(into: &archive)
            let size = archive.count
            try archive.finish(
                SnapshotItem.end(records: written.records, clock: manifest.clock).encoded
            )
            return SnapshotResponse(
                file: path,
                timestamp: Int64(manifest.clock.milliseconds),
                entries: Int64(written.records),
                sizeBytes: Int64(size),
                recoveryKeyFingerprint: recipient.fingerprint.description,
                missingFiles: missingFiles == 0 ? nil : Int64(missingFiles)
            )
        } catch { throw AdminFailure.backup(error) }
    }

    func recipient(from key: String) throws -> RecoveryRecipient {
        guard let bytes = hexadecimalBytes(key), let recipient = try? RecoveryRecipient(bytes)
        else {
            throw AdminFailure(
                .adminArgument,
                "The `recipient` argument is not the public key of a recovery key."
            )
        }
        return recipient
    }
}
