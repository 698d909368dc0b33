import BackupFormat
import Encryption
import Homeserver
import KeyFiles
import MatrixModel
import NodeStorage
import Platform
import Primitives

/// The administrator's choices among the later changes, and the dry run that shows their effect.
extension RestoreCluster {
    static let stolenKeysWarning = """
        Warning: this source is signed with stolen keys, so the thief may have forged it. The \
        restore replaces the server keys, so all users must sign in again. Review the accounts, \
        roles and integrations before users connect, and run `warbler backup reissue` before you \
        start backups again. See `warbler guide Incidents#respond-to-a-stolen-node`.
        """

    /// Returns the calculation of the later changes that the options select.
    func makeChanges() throws -> RestoredChanges {
        var changes = RestoredChanges(drawnBy: Entropy.bytes)
        changes.isPointInTime = restorePoint != nil || options.asOf != nil
        changes.confirmations = options.asOf == nil ? nil : options.confirm
        changes.keysTime = try keysOf.map(Self.time)
        changes.discards = options.discard
        return changes
    }

    /// Returns the selectors without names, because the audit spool cannot store personal data.
    static func auditArgument(_ selectors: [LaterChange.Selector]) -> JSONValue {
        let words = selectors.map { $0.kind.rawValue + ($0.actor == nil ? "" : ":(concealed)") }
        return words.isEmpty ? .null : .string(words.joined(separator: " "))
    }

    /// Reads the source as a restore does, but writes nothing.
    func dryRun<Source: RestoreSource & ~Copyable>(
        _ reader: inout Source,
        until end: HybridTimestamp,
        serverKeys: RestoredServerKeys
    ) throws -> JSONValue {
        let secret = SecretKey(drawnBy: Entropy.bytes)
        let key = WrapKey(epoch: WrapEpoch(1, of: secret), key: secret)
        var writer = RestoredLogs(
            reader.manifest,
            until: end,
            keepingSessions: options.keepSessions,
            in: nil,
            under: key
        )
        writer.changes = try makeChanges()
        writer.serverKeys = serverKeys
        var later = try reader.laterHistory()
        try writer.copy(from: &reader, and: &later) { _, _ in }
        _ = try writer.finish()
        if writer.serverKeys.areStolen, options.asOf == nil { writeError(Self.stolenKeysWarning) }
        if let problem = reader.readError {
            writeError("Warning: the list of later changes is incomplete: \(problem)")
        }
        return [
            "dry_run": .bool(true),
            "server_name": .string(reader.manifest.serverName),
            "partitions": .integer(Int64(reader.manifest.partitions)),
            "timestamp": .integer(Int64(end.milliseconds)),
            "later_changes": LaterChangeReport(writer.changes.summary).json,
        ]
    }
}

extension RestoredLogs {
    /// Prints the later changes, and throws if the administrator has selected some that do not exist.
    func reportLaterChanges() throws {
        if partitionsWithGaps.contains(.control) {
            writeError(
                "Warning: the backup lacks entries of the control partition, so any integrations "
                    + "are paused, and closed erasure requests may be open again. Review them "
                    + "with `warbler integration list` and `warbler approval list`."
            )
        }
        // After an attack, the later changes are normally all untrusted and have their own list.
        if isPointInTime, changes.confirmations == nil || !changes.summary.groups.isEmpty {
            writeError(LaterChangeReport(changes.summary).text)
        }
        guard let unused = changes.unusedDiscards.first else { return }
        throw StartFailure(
            .restoreTime,
            "Nothing was restored, because --discard \(unused) matches no change after the restore "
                + "point. Specify a kind and an actor as listed above, or an earlier time in --to."
        )
    }
}
