import AdminProtocol
import ArgumentParser
import BackupFormat
import Glibc

/// The last step of `warbler setup --restore`. It starts backups only after an answer at a
/// terminal, so that the administrator can check the data first.
struct BackupRestart {
    let recoveryFile: String
    let options: RestoreOptions
    let installation: Installation
    let socket: String

    private var newRecoveryFile: String { recoveryFile + ".new" }

    func run() throws {
        let file = try RecoveryOption.parse(["--recovery-file", recoveryFile]).readExisting()
        Terminal.show("\nThe restored server has no backup yet. Check the restored data first.")
        // An attacker who had the storage credentials could write to the old targets.
        let commands = try options.asOf != nil ? startInNewTarget(replacing: file) : resume(file)
        guard !commands.isEmpty else { return }
        let lines = commands.map { "\n  warbler backup \($0)\(installation.configOption)" }
        Terminal.show("No backup was started. To complete the restore, run:\n" + lines.joined())
    }

    /// Starts a backup in a target that the attacker cannot reach, or returns the command for that.
    private func startInNewTarget(replacing file: RecoveryFile) throws -> [String] {
        Terminal.show(
            "The attacker may have the old storage credentials. Revoke them, and define a "
                + "remote with new credentials with `rclone config`."
        )
        guard let target = try askForNewTarget(replacing: file) else {
            return ["start NEW-TARGET --recovery-file \(shellQuoted(newRecoveryFile))"]
        }
        try BackupStart.parse([target, "--recovery-file", newRecoveryFile, "--socket", socket])
            .run()
        return []
    }

    /// Resumes the backups in their old targets, or returns the commands for that.
    private func resume(_ file: RecoveryFile) throws -> [String] {
        let option = "--recovery-file \(shellQuoted(recoveryFile))"
        let stolen = try NodeOptions.parse(["--socket", socket]).call(\.backupSigner).stolen
        let reissue = file.signer.map(stolen.contains) == true ? ["reissue \(option)"] : []
        guard !file.targets.isEmpty else { return reissue + ["start TARGET \(option)"] }
        Terminal.show(
            "Resuming the backups takes these targets over, unless the original server is still "
                + "running:" + file.targets.map { "\n  " + $0 }.joined()
        )
        guard reissue.isEmpty else {
            Terminal.show(
                "The server keys were replaced. First revoke the thief's access to the targets."
            )
            return reissue + ["resume \(option)"]
        }
        Terminal.show(
            "After an attack, do not resume. Replace the keys and back up to a new target."
        )
        guard ask("Is the result correct, and should the backups resume now? [yes/no]") == "yes"
        else { return ["resume \(option)"] }
        try BackupResume.parse(["--recovery-file", recoveryFile, "--socket", socket]).run()
        return []
    }

    private func askForNewTarget(replacing file: RecoveryFile) throws -> String? {
        while let target = ask("New, empty backup target (press Enter to add it later):") {
            let remote = RecoveryFile.remote(of: target)
            let access = try remote.flatMap { try RemoteSettings.section(of: $0.name) }
            if file.targets.contains(target) {
                Terminal.printError("The attacker could write to this target. Choose another one.")
            } else if let access, try file.hasCredentials(of: access) {
                Terminal.printError("This remote has the old credentials. Replace them first.")
            } else {
                return target
            }
        }
        return nil
    }

    /// Returns the answer to a question, or nil if it is empty or there is no terminal.
    private func ask(_ question: String) -> String? {
        guard isatty(STDIN_FILENO) == 1 else { return nil }
        // Text that was typed during the restore is not an answer to this question.
        tcflush(STDIN_FILENO, TCIFLUSH)
        Terminal.note(question + " ")
        return readLine().flatMap { $0.isEmpty ? nil : $0 }
    }
}
