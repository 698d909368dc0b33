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

/// Makes an empty data folder that of a cluster as a backup has it: of one node, which others may join. The next start
/// folds the logs.
package struct RestoreCluster {
    let configuration: Configuration
    let mode: StoreMode
    let recoveryFile: String
    /// A snapshot, or a folder with backups; nil for where the recovery file says they are.
    let place: String?
    /// Nil for all that is there.
    let moment: String?
    /// Brings back keys that were destroyed after this moment.
    var keysOf: String?

    package init(
        configuration: Configuration,
        mode: StoreMode,
        recoveryFile: String,
        place: String?,
        moment: String?,
        keysOf: String? = nil
    ) {
        self.configuration = configuration
        self.mode = mode
        self.recoveryFile = recoveryFile
        self.place = place
        self.moment = moment
        self.keysOf = keysOf
    }

    // MARK: A restore that was cut off

    // MARK: Restoring

    package func run() throws {
        let recovery = try readKey()
        guard let place = try place ?? newestTarget(of: recovery) else {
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
            result = try restore(from: place, with: recovery)
        } catch let error as ArchiveError {
            let code = if case .otherKey = error { "E-SNAPSHOT-KEY" } else { "E-SNAPSHOT-READ" }
            throw StartFailure(
                ArchiveError.versionCode(of: error) ?? code,
                "Nothing was restored from \(place): \(error)",
                exitStatus: 78
            )
        } catch let error as SystemFailure {
            throw StartFailure("E-SNAPSHOT-READ", "\(error)", exitStatus: 74)
        } catch { throw StartFailure(error) }
        print(AdminReply.result(Self.note(place, in: result)).line)
    }

    /// The place with the latest moment: there may be backups from before an earlier restore.
    private func newestTarget(of recovery: RecoveryFile) throws -> String? {
        var newest: (place: String, state: SnapshotManifest)?
        for target in recovery.targets {
            let found: BackupManifest?
            do { found = try recovery.open(target).newestManifest(signedBy: recovery.signer) } catch
            {
                // The latest moment may be there.
                throw StartFailure(
                    ArchiveError.versionCode(of: error) ?? "E-SNAPSHOT-READ",
                    "Cannot read the backup target \(target): \(error). To restore "
                        + "from a different source, specify it with --from.",
                    exitStatus: 78
                )
            }
            guard let state = found?.state, state.clock > .zero else {
                writeError("Skipping \(target), because it contains no complete backup.")
                continue
            }
            let isLater = newest.map {
                ($0.state.incarnation, $0.state.clock) < (state.incarnation, state.clock)
            }
            if isLater ?? true { newest = (target, state) }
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

    /// Where it was restored from goes with the answer: a recovery file may name several.
    private static func note(_ place: String, in result: AdminValue) -> AdminValue {
        .object((result.object ?? []) + [.init("source", .string(place))])
    }

    private func restore(from place: String, with recovery: RecoveryFile) throws -> AdminValue {
        var status = stat()
        let isRemote = RecoveryFile.remote(of: place) != nil
        guard isRemote || stat(place, &status) == 0 else {
            throw ArchiveError.foreign(String(cString: strerror(errno)))
        }
        if isRemote || status.st_mode & S_IFMT == S_IFDIR {
            var reader = try BackupReader(
                recovery.open(place),
                with: recovery.opener,
                at: try moment.map { try Self.time($0).adding(milliseconds: 999) },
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
        var reader = try SnapshotReader(place, with: recovery.opener)
        return try restore(&reader)
    }

    private static func time(_ moment: String) throws -> WallTime {
        guard let time = parseUTC(moment) else {
            throw StartFailure(
                "E-RESTORE-TIME",
                "Invalid time \(moment). Specify a time in UTC, such as "
                    + "\(utc(WallTime.now)).",
                exitStatus: 64
            )
        }
        return time
    }

    /// Up to which clock.
    private func end(of manifest: SnapshotManifest, isOver: Bool = false) throws -> HybridTimestamp
    {
        guard let moment else { return manifest.clock }
        let second = try Self.time(moment)
        let end = HybridTimestamp(second.adding(milliseconds: 999), counter: .max)
        if isOver { return end }
        // Commands display the end of a backup rounded down to a second, so that second is valid.
        guard second <= manifest.clock.wallTime else {
            throw StartFailure(
                "E-RESTORE-TIME",
                "Cannot restore to \(moment), because the backup ends at "
                    + "\(utc(manifest.clock)). Specify an earlier time, or omit --to.",
                exitStatus: 64
            )
        }
        return min(end, manifest.clock)
    }

    private func restore<Source: RestoreSource & ~Copyable>(
        _ reader: inout Source
    ) throws -> AdminValue {
        let directory = configuration.data.directory
        let note = RestoreMarker.path(in: directory)
        let manifest = reader.manifest
        let end =
            reader.isOver
            ? try min(end(of: manifest, isOver: true), manifest.clock) : try end(of: manifest)
        guard manifest.mode == mode.name else {
            throw StartFailure(
                "E-NODE-BENCH",
                "The backup was created in the storage mode \(manifest.mode), but this "
                    + "server uses the mode \(mode.name). Restore with the same benchmark "
                    + "options as the original server.",
                exitStatus: 78
            )
        }
        try NodeFiles.claimFolder(directory)
        if access(note, F_OK) == 0 {
            try clear(directory)
        } else if try RecoveredFolder.hasData(in: directory) {
            throw StartFailure(
                "E-RESTORE-DATA",
                """
                Cannot restore into \(directory), because it already contains server data. \
                Nothing was changed. To start the server with the existing data, run \
                `Deploy/run`. To delete that data permanently, run `Deploy/run --uninstall \
                --purge`.
                """,
                exitStatus: 78
            )
        }
        try TextFile.write("This directory contains an incomplete restore.\n", to: note)
        let written: RestoredLogs
        do {
            written = try RestoredFolder(
                configuration: configuration,
                mode: mode,
                root: NodeFiles.rootKey(configuration)
            )
            .fill(from: &reader, until: end)
        } catch {
            // The folder is as empty as it was.
            try clear(directory)
            try removeFile(note)
            throw error
        }
        let request = AdminRequest(command: "backup.restore", arguments: ["to": .string(utc(end))])
        try DeferredActs(in: directory).add(offline: request)
        try removeFile(note)
        try NodeFiles.syncFolder(of: note)
        if let trouble = written.record.trouble { writeError("Warning: \(trouble)") }
        if let trouble = reader.trouble {
            writeError(
                """
                Warning: part of the backup after the restore point is unreadable \
                (\(trouble)). Sign-outs, account deactivations and password changes in that \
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
            "excluded_until": end < manifest.clock
                ? .integer(Int64(manifest.clock.milliseconds)) : .null,
            "restored_keys": .array(written.comesBack.map { .string($0.raw) }),
            "corrupt_files": .integer(Int64(written.filesDamaged)),
        ]
    }

    private func clear(_ directory: String) throws {
        let keys = directory + "/keys"
        try KeyRingFile(directory: keys).destroy()
        try ClusterRingFile(directory: keys).destroy()
        try RecoveredFolder.removeData(in: directory)
    }
}
