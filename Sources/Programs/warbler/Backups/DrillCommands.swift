import AdminProtocol
import ArgumentParser
import BackupFormat
import Configuration
import Glibc
import MatrixModel
import Platform
import Primitives

/// The `warbler backup drill` command.
struct BackupDrillCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drill",
        abstract: "Run a restore drill to test that a backup can be restored.",
        discussion: """
            Without --recovery-file, the node replays the backup into a temporary state store and \
            compares the result with the live data. It also decrypts a sample of messages and \
            checks the uploaded files in the backup. The cluster runs this drill automatically \
            every week.

            With --recovery-file, this command performs a full restore on the local machine, \
            starts a temporary server from the restored data and decrypts a sample of messages. \
            It then stops that server and deletes the restored data. Only this kind of drill \
            tests the recovery key, because the cluster does not store the key.

            A drill does not change user data. The result appears in `warbler backup status` and \
            `warbler backup report`, except with --as-of, which does not test the current backup. \
            The command exits with a non-zero status if the drill fails.
            """
    )

    @Argument(
        help: ArgumentHelp(
            "The backup target to test. Defaults to the first configured target. With "
                + "--recovery-file, defaults to the target in that file that has the newest data."
        )
    )
    var target: String?

    @Option(
        help: ArgumentHelp(
            "Perform a full restore with the recovery key in this file.",
            valueName: "file"
        )
    )
    var recoveryFile: String?

    @Option(
        name: .customLong("work-dir"),
        help: ArgumentHelp(
            "With --recovery-file: the directory in which to create the temporary "
                + "server. It needs enough free space for a full copy of the data.",
            valueName: "directory"
        )
    )
    var parent = "/var/tmp"

    @OptionGroup var asOf: AsOfOption
    @OptionGroup var node: NodeOptions

    func validate() throws {
        if asOf.time != nil, recoveryFile == nil {
            throw ValidationError("--as-of requires --recovery-file.")
        }
    }

    private var location: String? {
        target.map { RecoveryFile.remote(of: $0) == nil ? fullPath($0) : $0 }
    }

    func run() throws {
        guard let recoveryFile else {
            return node.show(try node.call(\.backupDrill, .init(target: location)))
        }
        // Validate the local setup first, so that a problem on this machine is not recorded as a
        // failure of the backup.
        var key = RecoveryOption()
        key.path = recoveryFile
        _ = try key.readExisting()
        // The drill may run as root, whose files the service could neither read nor remove.
        if let file = node.configurationFile,
            let data = (try? Configuration.load(file: file)).flatMap({
                resolvedPath($0.data.directory)
            }),
            ((resolvedPath(parent) ?? "") + "/").hasPrefix(data + "/")
        {
            throw Outcome.fail(
                "Choose a --work-dir outside the data directory \(data).",
                Outcome.usage
            )
        }
        let server: DrillServer
        do { server = try DrillServer(in: fullPath(parent)) } catch {
            throw Outcome.fail("\(error)", Outcome.refused)
        }
        defer { server.remove() }
        var result = DrillResultRequest(target: location, beganAt: Int64(WallTime.now.milliseconds))
        do {
            node.show(try drill(on: server, with: recoveryFile, into: &result))
        } catch {
            // An interrupted drill is not evidence about the backup.
            guard !Interruption.hasOccurred else {
                throw Outcome.fail(
                    "The restore drill was interrupted. No result was recorded.",
                    Outcome.interrupted
                )
            }
            let reason = "\(error)"
            // Record the failure in the cluster, so that all administrators see it in the backup
            // status.
            result.error = reason
            if asOf.time == nil { _ = try? node.call(\.backupNoteDrill, result) }
            throw Outcome.fail("The restore drill failed: \(reason)", Outcome.checkFailed)
        }
        // The result has already been printed, so it is available even if the server is not
        // running.
        if asOf.time == nil { _ = try node.call(\.backupNoteDrill, result) }
    }

    private func drill(
        on server: DrillServer,
        with recoveryFile: String,
        into result: inout DrillResultRequest
    ) throws -> JSONValue {
        let began = WallTime.now
        Terminal.note("Restoring the backup into a temporary directory in \(parent)\n")
        let restored = try server.restore(with: recoveryFile, from: location, asOf: asOf.time)
        if let count = restored["corrupt_files"]?.integer, count > 0 {
            throw SetupError(
                "\(count) uploaded files are corrupt; run `warbler backup verify` for details"
            )
        }
        Terminal.note("Starting a temporary server from the restored data\n")
        let decrypted = try server.startAndCall(\.messagesSample).messagesDecrypted
        let taken = WallTime.now.milliseconds(since: began)
        result.source = restored["source"]?.string
        result.durationMs = Int64(taken)
        result.timestamp = restored["timestamp"]?.integer
        result.entries = restored["entries"]?.integer
        result.messagesDecrypted = decrypted
        return [
            "server_name": restored["server_name"] ?? .null, "target": restored["source"] ?? .null,
            "restored_until": restored["timestamp"] ?? .null,
            "duration_seconds": .integer(Int64((taken + 999) / 1_000)),
            "entries": restored["entries"] ?? 0, "messages_decrypted": .integer(decrypted),
            "missing_files": restored["missing_files"] ?? 0,
        ]
    }
}

struct BackupReport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract:
            "Print a signed report on the latest restore drill, or verify such a report.",
        discussion: """
            The report is plain text and is intended for auditors. It states whether the backup \
            could be restored, what the drill tested, and when the recovery key was last tested.

            With --check, the command verifies the signature of a saved report against the \
            cluster's public signing key, which is stored in the recovery file. That file also \
            contains the secret recovery key, so do not give it to an auditor. No command verifies \
            a report without the recovery file, so run the check yourself while the auditor \
            watches. The check does not require a running node. The command exits with status 0 if \
            the signature is valid, and with status 2 if it is not.
            """
    )

    @Argument(
        help: ArgumentHelp(
            "The backup target, as shown by `warbler backup status`. Defaults to the first "
                + "configured target."
        )
    )
    var target: String?

    @Option(help: ArgumentHelp("Verify the signature of this saved report.", valueName: "file"))
    var check: String?

    @OptionGroup var recovery: RecoveryOption
    @OptionGroup var node: NodeOptions

    func run() throws {
        guard let check else {
            let response = try node.call(\.backupReport, .init(target: target))
            guard !node.json else { return node.show(response) }
            return Terminal.show(String(response.report.dropLast()))
        }
        guard let signer = try recovery.readExisting().trust else {
            throw Outcome.fail(
                "The recovery file \(recovery.path) has no `signer` line, so the signature "
                    + "cannot be verified. Use the complete recovery file.",
                Outcome.refused
            )
        }
        let bytes: [UInt8]?
        do { bytes = try readSmallFile(check) } catch {
            throw Outcome.fail("\(error)", Outcome.refused)
        }
        guard let bytes else {
            throw Outcome.fail("The report file \(check) does not exist.", Outcome.refused)
        }
        guard SignedReport.isGenuine(String(decoding: bytes, as: UTF8.self), of: signer) else {
            throw Outcome.fail(
                "The signature of \(check) is invalid. The report was modified, or it "
                    + "was signed by another server.",
                Outcome.checkFailed
            )
        }
        Terminal.show(
            "The signature is valid. The server that this recovery file belongs to signed "
                + "the report, and the report has not been modified."
        )
    }
}
