package import Encryption
import Platform
import Primitives

/// The file that an administrator keeps for restores. It contains the recovery key and the public
/// key that verifies backups.
package struct RecoveryFile: Sendable {
    package var key: RecoveryKey
    /// The key that verifies backups, or nil if only the recovery key was entered from a printed
    /// copy.
    package var signer: BackupSigner.PublicKey?
    /// The signers that a thief has. A restore replaces the server keys that they belong to.
    package var stolen: Set<BackupSigner.PublicKey> = []
    /// The hashes of the manifests and objects that earlier signers wrote.
    package var pins: Set<Digest> = []
    /// The locations of the backups.
    package private(set) var targets: [String] = []
    /// The sections of rclone's configuration, by remote name.
    private var remotes: [ByteString: String] = [:]

    private static let bytesMax = 256 << 20
    private static let signerPrefix = "signer "
    private static let stolenPrefix = "stolen "
    private static let pinPrefix = "pin "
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
        let text = """
            # Warbler recovery file for \(serverName).
            # This file is secret. Anyone who has the recovery key can decrypt the backups and
            # snapshots of this server. Without the key, they cannot be restored.
            # Store this file separately from the server and the backups.
            # Below the key, "signer" is the public key that verifies backups, "target" is a backup
            # location, and "remote" is an rclone setting, which can include credentials.
            # The next line is the recovery key. Keep a printed copy of it.
            \(key.words)

            """
        return replacingTrust(in: text)
    }

    /// Returns the text of a recovery file with the signers and pins of this value.
    package func replacingTrust(in text: String) -> String {
        let prefixes = [Self.signerPrefix, Self.stolenPrefix, Self.pinPrefix]
        var lines = text.split(whereSeparator: \.isNewline).map(String.init)
        lines.removeAll { line in prefixes.contains { line.hasPrefix($0) } }
        if let signer { lines.append(Self.signerPrefix + hexadecimal(signer.bytes)) }
        lines += stolen.map { Self.stolenPrefix + hexadecimal($0.bytes) }.sorted()
        lines += pins.map { Self.pinPrefix + hexadecimal($0.bytes) }.sorted()
        return lines.joined(separator: "\n") + "\n"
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

    /// The rule that verifies backups, or nil if the file has no signer.
    package var trust: BackupTrust? { signer.map { BackupTrust([$0], pins: pins) } }

    package var credentials: ArchiveCredentials {
        ArchiveCredentials(.recovery(key), signer: trust)
    }

    package func open(_ target: String) throws -> BackupTarget {
        guard let (name, path) = Self.remote(of: target) else {
            return BackupTarget(DirectoryStorage(try resolvingOwnLinks(target)))
        }
        guard let section = remotes[ByteString(name)] ?? RemoteSettings.section(of: name) else {
            throw ArchiveError.unrecognized(
                "the rclone remote \(name) is not configured; create it with `rclone "
                    + "config`"
            )
        }
        return try .remote(section: section, path: path, spool: Spool())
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
            let prefixes = [Self.signerPrefix, Self.stolenPrefix, Self.pinPrefix]
            guard let prefix = prefixes.first(where: { line.hasPrefix($0) }) else {
                words += line
                continue
            }
            guard let bytes = hexadecimalBytes(line.dropFirst(prefix.count)),
                let key = BackupSigner.PublicKey(bytes)
            else { return nil }
            switch prefix {
            case Self.signerPrefix: signer = key
            case Self.stolenPrefix: stolen.insert(key)
            default: pins.insert(Digest(bytes))
            }
        }
        guard let key = RecoveryKey(words) else { return nil }
        self.key = key
    }
}
