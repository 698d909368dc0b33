import Encryption
import KeyFiles
import Primitives

/// The file that an administrator keeps for restores. It contains the recovery key and the public
/// key that verifies backups.
package struct RecoveryFile: Sendable {
    package var key: RecoveryKey
    /// The key that verifies backups, or nil if only the recovery key was entered from a printed
    /// copy.
    package var signer: BackupSigner.PublicKey?
    /// The locations of the backups.
    package private(set) var targets: [String] = []
    /// The sections of rclone's configuration, by remote name.
    private var remotes: [ByteString: String] = [:]

    private static let bytesMax = 256 << 20
    private static let signerPrefix = "signer "
    private static let targetPrefix = "target "
    private static let remotePrefix = "remote "

    package init(_ key: RecoveryKey, signer: BackupSigner.PublicKey?) {
        self.key = key
        self.signer = signer
    }

    /// Returns the text of the recovery file at `path`, or nil if there is no such file. Throws if
    /// another user could have written it, because that user would then know the recovery key.
    package static func text(at path: String) throws -> String? {
        try readOwnFile(path, limit: bytesMax).map { String(decoding: $0, as: UTF8.self) }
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
        if let signer { text += "\(Self.signerPrefix)\(hexadecimal(signer.bytes))\n" }
        return text
    }

    /// Returns the file's text with `target` added and the settings of its remote replaced by
    /// `section`.
    package static func text(_ text: String, naming target: String, section: String?) -> String {
        var lines = text.split(whereSeparator: \.isNewline).map(String.init)
        if !lines.contains(targetPrefix + target) { lines.append(targetPrefix + target) }
        if let section, let name = remote(of: target)?.name {
            lines.removeAll { $0.hasPrefix("\(remotePrefix)\(name) ") }
            lines += section.split(whereSeparator: \.isNewline).filter { $0.contains("=") }
                .map { "\(remotePrefix)\(name) \($0)" }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Splits an rclone target of the form `NAME:PATH`. Returns nil for a local directory.
    package static func remote(of target: String) -> (name: String, path: String)? {
        guard !target.hasPrefix("/"), let colon = target.firstIndex(of: ":") else { return nil }
        return (String(target[..<colon]), String(target[target.index(after: colon)...]))
    }

    package var credentials: ArchiveCredentials {
        ArchiveCredentials(.recovery(key), signer: signer)
    }

    package func open(_ target: String) throws -> BackupTarget {
        guard let (name, path) = Self.remote(of: target) else {
            return BackupTarget(DirectoryStorage(try resolvingOwnLinks(target)))
        }
        guard let section = remotes[ByteString(name)] ?? Rclone.section(of: name) else {
            throw ArchiveError.unrecognized(
                "the rclone remote \(name) is not configured; create it with `rclone "
                    + "config`"
            )
        }
        return BackupTarget(
            RemoteStorage(section: section, path: path, spool: try Spool())
        )
    }

    /// Parses a recovery file, ignoring lines that start with `#`. Returns nil if it is malformed
    /// or contains no recovery key.
    package init?(_ text: String) {
        var words = ""
        for line in text.split(whereSeparator: \.isNewline) where !line.hasPrefix("#") {
            if line.hasPrefix(Self.targetPrefix) {
                targets.append(String(line.dropFirst(Self.targetPrefix.count)))
                continue
            }
            if line.hasPrefix(Self.remotePrefix) {
                let words = line.dropFirst(Self.remotePrefix.count).split(
                    separator: " ",
                    maxSplits: 1
                )
                guard words.count == 2 else { return nil }
                remotes[ByteString(String(words[0])), default: ""] += words[1] + "\n"
                continue
            }
            guard line.hasPrefix(Self.signerPrefix) else {
                words += line
                continue
            }
            let digits = line.dropFirst(Self.signerPrefix.count)
            guard let bytes = hexadecimalBytes(digits), let signer = BackupSigner.PublicKey(bytes)
            else { return nil }
            self.signer = signer
        }
        guard let key = RecoveryKey(words) else { return nil }
        self.key = key
    }
}
