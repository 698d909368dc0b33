import AdminProtocol
import Backups
import Configuration
import Encryption
import Glibc
import Homeserver
import KeyFiles
import KeyValue
import MessageLog
import Partitions
import Primitives
import RocksKeyValue
import Threads

/// Makes an empty data folder that of a cluster as a backup has it: of one node, which others may join. The next start
/// folds the logs.
struct RestoreCluster {
    let configuration: Configuration
    let mode: StoreMode
    let recoveryFile: String
    /// A snapshot, or a folder with backups; nil for where the recovery file says they are.
    let place: String?
    /// Nil for all that is there.
    let moment: String?
    /// Brings back keys that were destroyed after this moment.
    var keysOf: String?

    // MARK: A restore that was cut off

    private static func note(in directory: String) -> String { directory + "/restoring" }

    /// Half of a log would pass for the whole of it.
    static func checkIsWhole(_ directory: String) throws {
        guard access(note(in: directory), F_OK) != 0 else {
            throw StartFailure(
                "E-RESTORE-CUTOFF",
                "a restore into \(directory) was cut off: run the same line again",
                exitStatus: 78
            )
        }
    }

    // MARK: Restoring

    func run() throws {
        let recovery = try readKey()
        guard let place = try place ?? newestTarget(of: recovery) else {
            throw StartFailure(
                "E-SNAPSHOT-READ",
                "\(recoveryFile) names no place with backups that is there: say --from PLACE",
                exitStatus: 64
            )
        }
        let result: AdminValue
        do {
            result = try restore(from: place, with: recovery)
        } catch let error as ArchiveError {
            let code = if case .otherKey = error { "E-SNAPSHOT-KEY" } else { "E-SNAPSHOT-READ" }
            throw StartFailure(code, "\(place): \(error); nothing was restored", exitStatus: 78)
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
                    "E-SNAPSHOT-READ",
                    "\(target): \(error). To do without it, say --from PLACE",
                    exitStatus: 78
                )
            }
            guard let state = found?.state, state.clock > .zero else {
                writeError("there is no whole backup at \(target)")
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
            throw StartFailure("E-SNAPSHOT-KEY", "there is no \(recoveryFile)", exitStatus: 78)
        }
        guard let text, let recovery = RecoveryFile(String(decoding: text, as: UTF8.self)) else {
            throw StartFailure(
                "E-SNAPSHOT-KEY",
                "\(recoveryFile) holds no recovery key: it has 14 groups of four letters and digits",
                exitStatus: 78
            )
        }
        return recovery
    }

    /// Where it was restored from goes with the answer: a recovery file may name several.
    private static func note(_ place: String, in result: AdminValue) -> AdminValue {
        .object((result.object ?? []) + [.init("from", .string(place))])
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
                at: try moment.map { try Self.milliseconds($0) + 999 },
                keysOf: try keysOf.map(Self.milliseconds)
            )
            return try restore(&reader)
        }
        guard keysOf == nil else {
            throw StartFailure(
                "E-RESTORE-MOMENT",
                "a snapshot has the keys of its own moment only: leave out --keys-of",
                exitStatus: 64
            )
        }
        var reader = try SnapshotReader(place, with: recovery.opener)
        return try restore(&reader)
    }

    private static func milliseconds(_ moment: String) throws -> UInt64 {
        guard let milliseconds = Threads.milliseconds(utc: moment) else {
            throw StartFailure(
                "E-RESTORE-MOMENT",
                "\(moment) is no moment: it looks like \(utc(milliseconds: wallMilliseconds()))",
                exitStatus: 64
            )
        }
        return milliseconds
    }

    /// Up to which clock.
    private func end(of manifest: SnapshotManifest, isOver: Bool = false) throws -> HybridTimestamp
    {
        guard let moment else { return manifest.clock }
        // To the end of that second.
        let milliseconds = try Self.milliseconds(moment) + 999
        let end = HybridTimestamp(milliseconds: milliseconds, counter: .max)
        guard isOver || end <= manifest.clock else {
            throw StartFailure(
                "E-RESTORE-MOMENT",
                "everything is there until \(utc(manifest.clock)), and not until \(moment)",
                exitStatus: 64
            )
        }
        return end
    }

    private func restore<Source: RestoreSource & ~Copyable>(
        _ reader: inout Source
    ) throws -> AdminValue {
        let directory = configuration.data.directory
        let note = Self.note(in: directory)
        let manifest = reader.manifest
        let end =
            reader.isOver
            ? try min(end(of: manifest, isOver: true), manifest.clock) : try end(of: manifest)
        guard manifest.mode == mode.name else {
            throw StartFailure(
                "E-NODE-BENCH",
                "the backup is of a server in the mode \(manifest.mode), this one's is \(mode.name)",
                exitStatus: 78
            )
        }
        try NodeFiles.claimFolder(directory)
        if access(note, F_OK) == 0 {
            try clear(directory)
        } else if try RecoveredFolder.hasData(in: directory) {
            throw StartFailure(
                "E-RESTORE-DATA",
                "\(directory) has the data of a server: nothing was changed. If they were just restored, start it: "
                    + "Deploy/run. If nobody needs them: Deploy/run --uninstall --purge",
                exitStatus: 78
            )
        }
        try TextFile.write("this folder holds a part of a backup\n", to: note)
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
        if let trouble = written.record.trouble { writeError(trouble) }
        if let trouble = reader.trouble {
            writeError(
                "\(trouble). Whoever was logged out, closed an account or changed a password after that may be "
                    + "able to come back in: look at `warbler user list`"
            )
        }
        return [
            "server_name": .string(manifest.serverName),
            "partitions": .integer(Int64(manifest.partitions)),
            "moment": .string(utc(end)),
            "records": .integer(Int64(written.records)),
            "left_out_until": end < manifest.clock ? .string(utc(manifest.clock)) : .null,
            "comes_back": .array(written.comesBack.map { .string($0) }),
            "files_damaged": .integer(Int64(written.filesDamaged)),
        ]
    }

    private func clear(_ directory: String) throws {
        let keys = directory + "/keys"
        try KeyRingFile(directory: keys).destroy()
        try ClusterRingFile(directory: keys).destroy()
        try RecoveredFolder.removeData(in: directory)
    }
}
