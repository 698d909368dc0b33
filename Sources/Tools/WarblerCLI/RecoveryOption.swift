import AdminDefinitions
import AdminProtocol
import ArgumentParser
import Backups
import Encryption
import Glibc
import KeyFiles
import Primitives

/// The file with the recovery key.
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
        let text: [UInt8]?
        do { text = try readSmallFile(path) } catch {
            throw Outcome.fail("\(error)", Outcome.refused)
        }
        guard let text else { return nil }
        guard let file = RecoveryFile(String(decoding: text, as: UTF8.self)) else {
            throw Outcome.fail(
                "\(path) does not contain a valid recovery key. A recovery key "
                    + "consists of 14 groups of four letters and digits. Check the file for "
                    + "typing errors.",
                Outcome.refused
            )
        }
        return file
    }

    func readKnown() throws -> RecoveryFile {
        if let known = try read() { return known }
        throw Outcome.fail(
            "The recovery file \(path) does not exist. Specify its location with "
                + "--recovery-file FILE.",
            Outcome.refused
        )
    }

    /// Makes the file where there is none: before anything is closed with its key.
    func readOrMake(for node: NodeOptions) throws -> RecoveryFile {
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
            try writeOwnFile(Array(made.text(for: name).utf8), to: path)
            Terminal.note(
                "Created a new recovery key in \(path). Backups and snapshots cannot "
                    + "be decrypted without this key. Store the file separately from the "
                    + "server and the backups, and keep a printed copy.\n"
            )
            return made
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
    }

    /// Has the file say where backups are, and how a store is reached now.
    func note(_ target: String, section: String?) throws {
        do {
            let text = String(decoding: try readSmallFile(path) ?? [], as: UTF8.self)
            let changed = RecoveryFile.text(text, naming: target, section: section)
            if changed != text { try replaceFile(Array(changed.utf8), at: path) }
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
    }
}

/// The node writes it, which has another folder of its own.
func fullPath(_ path: String) -> String {
    guard !path.hasPrefix("/"), let folder = getcwd(nil, 0) else { return path }
    defer { free(folder) }
    return String(cString: folder) + "/" + path
}
