import AdminProtocol
import ArgumentParser
import BackupFormat
import Glibc

/// The last step of `warbler setup --restore`. It starts backups only after an answer at a
/// terminal, because a trial restore must not take over the targets of the original server.
struct BackupRestart {
    let recoveryFile: String
    /// Whether an attacker had the storage credentials, and could write to the old targets.
    let isAfterAttack: Bool
    let installation: Installation
    let socket: String

    private var newRecoveryFile: String { recoveryFile + ".new" }

    func run() throws {
        let file = try RecoveryOption.parse(["--recovery-file", recoveryFile]).readExisting()
        Terminal.show("\nThe restored server has no backup yet. Check the restored data first.")
        let stolen = try NodeOptions.parse(["--socket", socket]).call(\.backupSigner).stolen
        let needsReissue = !isAfterAttack && file.signer.map(stolen.contains) == true
        let command: String
        if isAfterAttack {
            Terminal.show(
                "The attacker may have the old storage credentials. Revoke them, and define a "
                    + "remote with new credentials with `rclone config`."
            )
            if let target = try askForNewTarget(replacing: file) {
                let options = ["--recovery-file", newRecoveryFile, "--socket", socket]
                return try BackupStart.parse([target] + options).run()
            }
            command = "start NEW-TARGET --recovery-file \(shellQuoted(newRecoveryFile))"
        } else if file.targets.isEmpty {
            command = "start TARGET --recovery-file \(shellQuoted(recoveryFile))"
        } else {
            Terminal.show(
                "Resuming the backups takes these targets over from the original server, so never "
                    + "do it after a trial restore:" + file.targets.map { "\n  " + $0 }.joined()
            )
            Terminal.show(
                needsReissue
                    ? "The server keys were replaced. First revoke the thief's access to the targets."
                    : "After an attack, do not resume. Replace the keys and back up to a new target."
            )
            let question = "Is the result correct, and should the backups resume now? [yes/no]"
            if !needsReissue, ask(question) == "yes" {
                let options = ["--recovery-file", recoveryFile, "--socket", socket]
                return try BackupResume.parse(options).run()
            }
            command = "resume --recovery-file \(shellQuoted(recoveryFile))"
        }
        let reissue = needsReissue ? ["reissue --recovery-file \(shellQuoted(recoveryFile))"] : []
        let option =
            installation.isDefault ? "" : " --config " + shellQuoted(installation.configurationFile)
        let lines = (reissue + [command]).map { "\n  warbler backup \($0)\(option)" }
        Terminal.show("No backup was started. To complete the restore, run:\n" + lines.joined())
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
