import AdminDefinitions
import AdminProtocol
import ArgumentParser
import Backups
import Encryption
import Glibc
import KeyFiles
import Primitives

/// The `--recovery-file` option, with the functions that read and write the recovery file.
struct RecoveryOption: ParsableArguments {
    @Option(
        name: .customLong("recovery-file"),
        help: ArgumentHelp(
            """
            The recovery file on this machine, which contains the recovery key for backups. A \
            relative path starts at the current directory.
            """,
            valueName: "file"
        )
    )
    var path = "warbler-recovery.txt"

    func read() throws -> RecoveryFile? {
        let text: String?
        do { text = try RecoveryFile.text(at: path) } catch {
            throw Outcome.fail("\(error)", Outcome.refused)
        }
        guard let text else { return nil }
        guard let file = RecoveryFile(text) else {
            throw Outcome.fail(
                "\(path) does not contain a valid recovery key. A recovery key "
                    + "consists of 14 groups of four letters and digits. Check the file for "
                    + "typing errors.",
                Outcome.refused
            )
        }
        return file
    }

    func readExisting() throws -> RecoveryFile {
        if let known = try read() { return known }
        throw Outcome.fail(
            "The recovery file \(path) does not exist. Specify its location with "
                + "--recovery-file FILE.",
            Outcome.refused
        )
    }

    /// Reads the recovery file, or creates it if it does not exist. The file must exist before any
    /// data is encrypted with its key.
    func readOrCreate(for node: NodeOptions) throws -> RecoveryFile {
        let cluster = try node.call(\.backupSigner)
        let name = cluster.serverName
        let signer = hexadecimalBytes(cluster.signer).flatMap { BackupSigner.PublicKey($0) }
        if let known = try read() {
            guard known.signer == nil || known.signer == signer else {
                throw Outcome.fail(
                    "The recovery file \(path) belongs to another server and cannot be "
                        + "used to restore \(name). Specify a different file with "
                        + "--recovery-file.",
                    Outcome.refused
                )
            }
            return known
        }
        do {
            let made = RecoveryFile(try RecoveryKey(), signer: signer)
            try createPrivateFile(Array(made.text(for: name).utf8), to: path)
            Terminal.note(
                "Created a new recovery key in \(path). Backups and snapshots cannot "
                    + "be decrypted without this key. Store the file separately from the "
                    + "server and the backups, and keep a printed copy.\n"
            )
            return made
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
    }

    /// Writes the location of a backup target and its current rclone configuration to the recovery
    /// file.
    func recordTarget(_ target: String, section: String?) throws {
        do {
            let text = try RecoveryFile.text(at: path) ?? ""
            let changed = RecoveryFile.text(text, naming: target, section: section)
            if changed != text { try replaceFile(Array(changed.utf8), at: path) }
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
    }
}

/// Returns an absolute path. The node has a different working directory, so it cannot resolve a
/// relative path.
func fullPath(_ path: String) -> String {
    guard !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
    defer { free(directory) }
    return String(cString: directory) + "/" + path
}
