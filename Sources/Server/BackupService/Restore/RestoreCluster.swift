import AdminProtocol
import Backups
package import Configuration
import Encryption
import Glibc
import Homeserver
import KeyFiles
import KeyValue
import MessageLog
package import NodeRuntime
import Partitions
import Primitives
import RocksKeyValue
import Platform

/// The operation that restores a backup or snapshot into an empty data directory. The result is a
/// single-node cluster that other nodes can join. The next start replays the logs.
package struct RestoreCluster {
    let configuration: Configuration
    let mode: StoreMode
    let recoveryFile: String
    /// A snapshot file or a backup target. Nil uses the targets listed in the recovery file.
    let location: String?
    /// The point in time to restore. Nil restores everything.
    let restorePoint: String?
    /// A point in time. Keys that were destroyed after it are restored.
    var keysOf: String?

    package init(
        configuration: Configuration,
        mode: StoreMode,
        recoveryFile: String,
        location: String?,
        restorePoint: String?,
        keysOf: String? = nil
    ) {
        self.configuration = configuration
        self.mode = mode
        self.recoveryFile = recoveryFile
        self.location = location
        self.restorePoint = restorePoint
        self.keysOf = keysOf
    }

    // MARK: =

    package func run() throws {
        let recovery = try readKey()
        guard let location = try location ?? newestTarget(of: recovery) else {
            throw StartFailure(
                "E-SNAPSHOT-READ",
                "The recovery file \(recoveryFile) lists no target that contains a "
                    + "complete backup. Specify a backup target or a snapshot file with "
                    + "--from.",
                exitStatus: 64
            )
        }
        let result: AdminValue
        do {
            result = try restore(from: location, with: recovery)
        } catch let error as ArchiveError {
            let code = if case .wrongKey = error { "E-SNAPSHOT-KEY" } else { "E-SNAPSHOT-READ" }
            throw StartFailure(
                ArchiveError.versionCode(of: error) ?? code,
                "Nothing was restored from \(location): \(error)",
                exitStatus: 78
            )
        } catch let error as SystemFailure {
            throw StartFailure("E-SNAPSHOT-READ", "\(error)", exitStatus: 74)
        } catch { throw StartFailure(error) }
        print(AdminReply.result(Self.note(location, in: result)).line)
    }

    /// Returns the target with the most recent data. Other targets may hold backups from before an
    /// earlier restore.
    private func newestTarget(of recovery: RecoveryFile) throws -> String? {
        var newest: (place: String, timeline: UInt64, clock: HybridTimestamp)?
        for target in recovery.targets {
            let found: BackupManifest?
            do { found = try recovery.open(target).newestManifest(signedBy: recovery.signer) } catch
            {
                // The unreadable target might hold the most recent data.
                throw StartFailure(
                    ArchiveError.versionCode(of: error) ?? "E-SNAPSHOT-READ",
                    "Cannot read the backup target \(target): \(error). To restore "
                        + "from a different source, specify it with --from.",
                    exitStatus: 78
                )
            }
            guard let found, found.state.clock > .zero else {
                writeError("Skipping \(target), because it contains no complete backup.")
                continue
            }
            let (timeline, clock) = (found.state.timelineNumber, found.latestClock)
            let isLater = newest.map { ($0.timeline, $0.clock) < (timeline, clock) }
            if isLater ?? true { newest = (target, timeline, clock) }
        }
        return newest?.place
    }

    private func readKey() throws -> RecoveryFile {
        let text: [UInt8]?
        do { text = try readSmallFile(recoveryFile) } catch {
            throw StartFailure("E-SNAPSHOT-KEY", "\(error)", exitStatus: 78)
        }
        guard text != nil else {
            throw StartFailure(
                "E-SNAPSHOT-KEY",
                "The recovery file \(recoveryFile) does not exist.",
                exitStatus: 78
            )
        }
        guard let text, let recovery = RecoveryFile(String(decoding: text, as: UTF8.self)) else {
            throw StartFailure(
                "E-SNAPSHOT-KEY",
                "\(recoveryFile) does not contain a valid recovery key. A recovery key "
                    + "consists of 14 groups of four letters and digits. Check the file for "
                    + "typing errors.",
                exitStatus: 78
            )
        }
        return recovery
    }

    /// Adds the source to the result, because a recovery file can list several targets.
    private static func note(_ location: String, in result: AdminValue) -> AdminValue {
        .object((result.object ?? []) + [.init("source", .string(location))])
    }

    private func restore(from location: String, with recovery: RecoveryFile) throws -> AdminValue {
        var status = stat()
        let isRemote = RecoveryFile.remote(of: location) != nil
        guard isRemote || stat(location, &status) == 0 else {
            throw ArchiveError.unrecognized(String(cString: strerror(errno)))
        }
        if isRemote || status.st_mode & S_IFMT == S_IFDIR {
            var reader = try BackupReader(
                recovery.open(location),
                with: recovery.credentials,
                at: try restorePoint.map { try Self.time($0).adding(milliseconds: 999) },
                keysOf: try keysOf.map(Self.time)
            )
            return try restore(&reader)
        }
        guard keysOf == nil else {
            throw StartFailure(
                "E-RESTORE-TIME",
                "--restore-keys-as-of cannot be used with a snapshot, because a "
                    + "snapshot contains no earlier keys. Omit the option, or restore from a "
                    + "backup target.",
                exitStatus: 64
            )
        }
        var reader = try SnapshotReader(location, with: recovery.credentials)
        return try restore(&reader)
    }

    private static func time(_ restorePoint: String) throws -> WallTime {
        guard let time = parseUTC(restorePoint) else {
            throw StartFailure(
                "E-RESTORE-TIME",
                "Invalid time \(restorePoint). Specify a time in UTC, such as "
                    + "\(utc(WallTime.now)).",
                exitStatus: 64
            )
        }
        return time
    }

    /// Returns the timestamp up to which to restore.
    ///
    /// - Parameter latest: The end of the backup.
    /// - Parameter isSuperseded: Whether nothing followed `latest`, so that any later time is valid.
    private func end(upTo latest: HybridTimestamp, isSuperseded: Bool) throws -> HybridTimestamp {
        guard let restorePoint else { return latest }
        let second = try Self.time(restorePoint)
        let end = HybridTimestamp(second.adding(milliseconds: 999), counter: .max)
        // Commands display the end of a backup rounded down to a second, so that second is valid.
        guard isSuperseded || second <= latest.wallTime else {
            throw StartFailure(
                "E-RESTORE-TIME",
                "Cannot restore to \(restorePoint), because the backup ends at "
                    + "\(utc(latest)). Specify an earlier time, or omit --to.",
                exitStatus: 64
            )
        }
        return min(end, latest)
    }

    private func restore<Source: RestoreSource & ~Copyable>(
        _ reader: inout Source
    ) throws -> AdminValue {
        let directory = configuration.data.directory
        let note = RestoreMarker.path(in: directory)
        let manifest = reader.manifest
        let stall = reader.stall
        let latest = stall?.othersUntil ?? manifest.clock
        var end = try end(upTo: latest, isSuperseded: reader.isSuperseded)
        // The second that commands display as the end of the consistent part selects exactly that.
        if restorePoint != nil, utc(end) == utc(manifest.clock) { end = min(end, manifest.clock) }
        guard manifest.mode == mode.name else {
            throw StartFailure(
                "E-NODE-BENCH",
                "The backup was created in the storage mode \(manifest.mode), but this "
                    + "server uses the mode \(mode.name). Restore with the same benchmark "
                    + "options as the original server.",
                exitStatus: 78
            )
        }
        try NodeFiles.claimDirectory(directory)
        if access(note, F_OK) == 0 {
            try clear(directory)
        } else if try RecoveredDirectory.hasData(in: directory) {
            throw StartFailure(
                "E-RESTORE-DATA",
                """
                Cannot restore into \(directory), because it already contains server data. \
                Nothing was changed. To start the server with the existing data, run \
                `warbler setup`. To delete that data permanently, run `warbler setup --uninstall \
                --purge`.
                """,
                exitStatus: 78
            )
        }
        try TextFile.write("This directory contains an incomplete restore.\n", to: note)
        let written: RestoredLogs
        do {
            written = try RestoredDirectory(
                configuration: configuration,
                mode: mode,
                root: NodeFiles.rootKey(configuration)
            )
            .fill(from: &reader, until: end)
        } catch {
            // Leave the directory empty again.
            try clear(directory)
            try removeFile(note)
            throw error
        }
        let request = AdminRequest(command: "backup.restore", arguments: ["to": .string(utc(end))])
        try AuditSpool(in: directory).add(offline: request)
        try removeFile(note)
        try NodeFiles.syncParentDirectory(of: note)
        if let problem = written.audit.problem { writeError("Warning: \(problem)") }
        let isPastStall = end > manifest.clock
        if let stall, isPastStall {
            writeError(
                """
                Warning: \(stall.describe(since: manifest.clock)). In the rooms of the \
                unavailable partitions, all later changes are lost. To restore all rooms to the \
                same time instead, repeat the restore with --to "\(utc(manifest.clock))".
                """
            )
        }
        if let problem = reader.readError {
            writeError(
                """
                Warning: part of the backup after the restore point is unreadable \
                (\(problem)). Sign-outs, account deactivations and password changes in that \
                part were not applied, so revoked credentials may be valid again. Review the \
                accounts with `warbler user list`.
                """
            )
        }
        return [
            "server_name": .string(manifest.serverName),
            "partitions": .integer(Int64(manifest.partitions)),
            "timestamp": .integer(Int64(end.milliseconds)),
            "entries": .integer(Int64(written.records)),
            "complete_until": .integer(Int64(min(end, manifest.clock).milliseconds)),
            "excluded_until": end < latest ? .integer(Int64(latest.milliseconds)) : .null,
            "restored_keys": .array(written.revivedOwners.map { .string($0.raw) }),
            "corrupt_files": .integer(Int64(written.corruptFiles)),
        ]
    }

    private func clear(_ directory: String) throws {
        let keys = directory + "/keys"
        try KeyRingFile(directory: keys).destroy()
        try ClusterKeyRingFile(directory: keys).destroy()
        try RecoveredDirectory.removeData(in: directory)
    }
}
