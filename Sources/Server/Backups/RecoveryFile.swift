import Encryption
import Primitives

/// The file that people keep: the recovery key, and by whom a backup must be signed.
package struct RecoveryFile: Sendable {
    package var key: RecoveryKey
    /// Nil where the key was typed from paper.
    package var signer: BackupSigner.PublicKey?
    /// Where backups are.
    package private(set) var targets: [String] = []
    /// Sections of rclone's configuration, by the remote's name.
    private var remotes: [ByteString: String] = [:]

    private static let signerWord = "signer "
    private static let targetWord = "target "
    private static let remoteWord = "remote "

    package init(_ key: RecoveryKey, signer: BackupSigner.PublicKey?) {
        self.key = key
        self.signer = signer
    }

    package func text(for serverName: String) -> String {
        var text = """
            # Warbler recovery file for \(serverName).
            # This file is secret. Anyone who has the recovery key can decrypt the backups and
            # snapshots of this server. Without the key, they cannot be restored.
            # Store this file separately from the server and the backups.
            # Below the key, "signer" is the public key that verifies backups, "target" is a backup
            # location, and "remote" is an rclone setting, which can include credentials.
            # The next line is the recovery key. Keep a printed copy of it.
            \(key.words)

            """
        if let signer { text += "\(Self.signerWord)\(hexadecimal(signer.bytes))\n" }
        return text
    }

    /// The file's text, with a target in it and with how its remote is reached now.
    package static func text(_ text: String, naming target: String, section: String?) -> String {
        var lines = text.split(whereSeparator: \.isNewline).map(String.init)
        if !lines.contains(targetWord + target) { lines.append(targetWord + target) }
        if let section, let name = remote(of: target)?.name {
            lines.removeAll { $0.hasPrefix("\(remoteWord)\(name) ") }
            lines += section.split(whereSeparator: \.isNewline).filter { $0.contains("=") }
                .map { "\(remoteWord)\(name) \($0)" }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// `NAME:PATH`, as rclone has it; nil for a folder.
    package static func remote(of target: String) -> (name: String, path: String)? {
        guard !target.hasPrefix("/"), let colon = target.firstIndex(of: ":") else { return nil }
        return (String(target[..<colon]), String(target[target.index(after: colon)...]))
    }

    package var opener: ArchiveOpener { ArchiveOpener(.recovery(key), signer: signer) }

    package func open(_ target: String) throws -> BackupTarget {
        guard let (name, path) = Self.remote(of: target) else {
            return BackupTarget(FolderStorage(target))
        }
        guard let section = remotes[ByteString(name)] ?? Rclone.section(of: name) else {
            throw ArchiveError.foreign(
                "the rclone remote \(name) is not configured; create it with `rclone "
                    + "config`"
            )
        }
        return BackupTarget(
            RemoteStorage(Rclone(section: section), path: path, spool: try Spool())
        )
    }

    /// Nil where no recovery key is in it. Lines that begin with `#` are for people.
    package init?(_ text: String) {
        var words = ""
        for line in text.split(whereSeparator: \.isNewline) where !line.hasPrefix("#") {
            if line.hasPrefix(Self.targetWord) {
                targets.append(String(line.dropFirst(Self.targetWord.count)))
                continue
            }
            if line.hasPrefix(Self.remoteWord) {
                let words = line.dropFirst(Self.remoteWord.count).split(
                    separator: " ",
                    maxSplits: 1
                )
                guard words.count == 2 else { return nil }
                remotes[ByteString(String(words[0])), default: ""] += words[1] + "\n"
                continue
            }
            guard line.hasPrefix(Self.signerWord) else {
                words += line
                continue
            }
            let digits = line.dropFirst(Self.signerWord.count)
            guard let bytes = hexadecimalBytes(digits), let signer = BackupSigner.PublicKey(bytes)
            else { return nil }
            self.signer = signer
        }
        guard let key = RecoveryKey(words) else { return nil }
        self.key = key
    }
}
