import AdminProtocol
import ArgumentParser
import BackupFormat
import Encryption
import Primitives

/// The `warbler backup resume` command, which is the last step of a restore.
struct BackupResume: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Start the backups again after a restore, a recovery or an accepted loss.",
        discussion: """
            The command takes the targets and their credentials from the recovery file, and skips \
            the targets that the server already uses. This server takes the targets over only if \
            the original server has not written to them since the restore, and does not answer \
            within 15 seconds. A backup of release 0.10.0 must also be about five minutes old.
            """
    )

    @Argument(help: "The targets to resume. Defaults to all targets in the recovery file.")
    var targets: [String] = []
    @OptionGroup var recovery: RecoveryOption
    @OptionGroup var node: NodeOptions

    func run() throws {
        let (file, cluster) = (try recovery.readExisting(), try node.call(\.backupSigner))
        try recovery.checkServer(of: file, is: cluster)
        guard file.signer == nil || file.signer == cluster.current else {
            throw Outcome.fail(
                "The server keys were replaced after an attack, so the attacker may have the "
                    + "storage credentials in \(recovery.path). Create an empty target with new "
                    + "credentials, and run `warbler backup start TARGET --recovery-file NEW-FILE`.",
                Outcome.refused
            )
        }
        let chosen = targets.isEmpty ? file.targets : targets
        guard !chosen.isEmpty, chosen.allSatisfy({ file.targets.contains($0) }) else {
            throw Outcome.fail(
                "The recovery file does not list the target. Run `warbler backup start TARGET`.",
                Outcome.refused
            )
        }
        let failed = try resume(chosen, from: file)
        node.showBackupStatus(try node.call(\.backupStatus))
        guard !failed.isEmpty else { return }
        throw Outcome.fail(
            "Not resumed: \(failed.joined(separator: ", ")). Fix the cause and run `warbler backup "
                + "resume`. For other credentials or a new target, run `warbler backup start TARGET`.",
            Outcome.refused
        )
    }

    /// Resumes the targets that the server does not use yet, and returns those that have failed.
    func resume(_ targets: [String], from file: RecoveryFile) throws -> [String] {
        let active = try node.call(\.backupStatus).targets.map(\.target)
        var open = targets.filter { !active.contains($0) }
        let survey = try TargetSurvey(open, of: file) { try file.open($0) }
        if !open.isEmpty { Terminal.note("Checking that the original server has stopped.\n") }
        // A target that was lost in the disaster must not keep the others from starting.
        var usable = open
        // The original also owns the targets that it cannot reach, so all are checked first.
        for onlyCheck in open.count > 1 ? [true, false] : [false] {
            for target in usable {
                do {
                    if let failure = survey.failures.first(where: { $0.name == target }),
                        failure.error is StorageError
                    {
                        throw failure.error
                    }
                    try resume(target, from: file, onlyCheck: onlyCheck)
                    if !onlyCheck { open.removeAll { $0 == target } }
                    continue
                } catch is ExitCode {
                    if try node.call(\.status).splitBrain == true { return open }
                } catch { Terminal.printError("\(target): \(error)") }
                usable.removeAll { $0 == target }
            }
        }
        return open
    }

    private func resume(_ target: String, from file: RecoveryFile, onlyCheck: Bool) throws {
        let isRemote = RecoveryFile.remote(of: target) != nil
        // The backup would otherwise go to the local disk below an empty mount point.
        guard isRemote || exists("\(target)/\(BackupTarget.Kind.manifests)") else {
            throw ArchiveError.unrecognized("the directory has no backup; check that it is mounted")
        }
        let access = isRemote ? try file.access(to: target) : ""
        var request = BackupStartRequest(target: target, access: access)
        request.recipient = hexadecimal(try file.key.recipient.bytes)
        request.onlyCheck = onlyCheck ? true : nil
        _ = try node.call(\.backupStart, request)
        guard !onlyCheck else { return }
        Terminal.note("Resumed \(target). It becomes healthy after a new base backup.\n")
    }
}
