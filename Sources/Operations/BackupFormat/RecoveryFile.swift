package import Encryption
import Platform
package import Primitives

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
    /// The time as of which `open` shows a target, or nil for the present. The file does not store it.
    package var asOf: WallTime?
    /// The locations of the backups.
    package private(set) var targets: [String] = []
    /// The text form of each remote's settings, by the name in its `remote` lines.
    private var remotes: [ByteString: String] = [:]
    /// The settings that have been chosen for each remote target.
    private let chosenAccess = Shared<[ByteString: String]>([:])
    /// Whether any target has supplied a backup, so that a silent one is not worth a long wait.
    let hasReadBackup = Shared(false)

    private static let bytesMax = 256 << 20
    private static let keyBytesMax = 256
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
        try readOwnFile(path, limit: bytesMax).map(text(decoding:))
    }

    /// Decodes a recovery file, and undoes the invisible changes that editors make: another
    /// encoding, a byte order mark, other line ends, and additional or non-breaking spaces.
    package static func text(decoding bytes: [UInt8]) -> String {
        // The fallback is Latin-1.
        let decoded =
            String(textFile: bytes) ?? String(decoding: bytes.map { UInt16($0) }, as: UTF16.self)
        var text = ""
        for scalar in decoded.unicodeScalars {
            switch scalar {
            case "\u{FEFF}", "\u{200B}": break
            case "\t", "\u{A0}", "\u{2007}", "\u{202F}": text.unicodeScalars.append(" ")
            default: text.unicodeScalars.append(scalar)
            }
        }
        return lines(of: text).map(\.trimmed).joined(separator: "\n")
    }

    private static func lines(of text: String) -> [Substring] {
        text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    }

    /// Returns the name of a remote as one word. rclone allows spaces in a name, but no `%`.
    private static func word(for name: String) -> String { name.replacing(" ", with: "%20") }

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
        if let section, let name = remote(of: target).map({ word(for: $0.name) }) {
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

    /// Opens a target for a command, which waits for minutes if the target does not respond.
    ///
    /// If the storage refuses the credentials in this file, the remote with the same name in the
    /// current user's rclone configuration is used.
    ///
    /// - Parameter spoolParent: The directory for files in transit, or nil for the temporary one.
    package func open(_ target: String, spoolParent: String? = nil) throws -> BackupTarget {
        let current = try openCurrent(target, spoolParent: spoolParent)
        return try asOf.map(current.asOf) ?? current
    }

    private func openCurrent(_ target: String, spoolParent: String?) throws -> BackupTarget {
        guard let (name, path) = Self.remote(of: target) else {
            return BackupTarget(DirectoryStorage(try resolvingOwnLinks(target), isPatient: true))
        }
        let retries = StorageRetries(of: target, hasAlternative: hasReadBackup)
        func connect(_ section: String) throws -> BackupTarget {
            chosenAccess.withLock { $0[ByteString(target)] = section }
            let opened = try BackupTarget.remote(
                section: section,
                path: path,
                spool: Spool(in: spoolParent),
                fence: nil
            )
            guard var storage = opened.storage as? RemoteStorage else { return opened }
            storage.retries = retries
            return BackupTarget(storage)
        }
        if let section = chosenAccess.withLock({ $0[ByteString(target)] }) {
            return try connect(section)
        }
        guard let stored = remotes[ByteString(Self.word(for: name))] else {
            if let section = try RemoteSettings.section(of: name) { return try connect(section) }
            throw ArchiveError.unrecognized(
                "the rclone remote \(name) is not configured; create it with `rclone config`"
            )
        }
        do {
            let opened = try connect(stored)
            // With a random name, the result does not depend on the contents of the target.
            _ = try opened.storage.read(String(UInt64.random(in: 0 ... .max)))
            return opened
        } catch let error as StorageError where !error.isTransient {
            guard let section = try RemoteSettings.section(of: name), section != stored else {
                throw error
            }
            printNotice(
                "The settings for \(target) in the recovery file no longer work. Using the remote "
                    + "\(name) from the rclone configuration."
            )
            return try connect(section)
        }
    }

    /// Returns the settings with which `open` reaches a target, as `backup.start` takes them. They
    /// are empty for a directory. This can contact the target.
    package func access(to target: String) throws -> String {
        if chosenAccess.withLock({ $0[ByteString(target)] }) == nil { _ = try open(target) }
        return chosenAccess.withLock { $0[ByteString(target)] } ?? ""
    }

    /// Returns whether a remote in this file has the same credentials as the given settings.
    package func hasCredentials(of section: String) throws -> Bool {
        let given = try RemoteSettings(section: section)
        return remotes.values.contains {
            (try? RemoteSettings(section: $0))?.sharesCredentials(with: given) == true
        }
    }

    /// A syntax error. The description follows the name of the file and never quotes its contents.
    package struct ParseError: Error, CustomStringConvertible {
        package let description: String
    }

    /// Parses the result of `text(decoding:)`, ignoring lines that start with `#`.
    package init(_ text: String) throws(ParseError) {
        // A key that was entered from paper can span several lines.
        var (words, keyLines) = ("", [Int]())
        var key: RecoveryKey?
        for (number, line) in zip(1..., Self.lines(of: text))
        where !line.isEmpty && !line.hasPrefix("#") {
            func invalid(_ remedy: String, line: Int? = nil) -> ParseError {
                ParseError(description: "has an error in line \(line ?? number). \(remedy)")
            }
            let (first, rest) = line.cut(at: " ") ?? (String(line), "")
            let (prefix, value) = (first + " ", rest.trimmed)
            switch prefix {
            case Self.targetPrefix:
                guard !value.isEmpty else { throw invalid("Write it as `target LOCATION`.") }
                targets.append(value)
            case Self.remotePrefix:
                guard let (name, setting) = value.cut(at: " "), setting.cut(at: "=") != nil else {
                    throw invalid("Write it as `remote NAME KEY = VALUE`.")
                }
                remotes[ByteString(name), default: ""] += setting + "\n"
            case Self.signerPrefix, Self.stolenPrefix, Self.pinPrefix:
                guard let bytes = hexadecimalBytes(value), let found = BackupSigner.PublicKey(bytes)
                else { throw invalid("Check that 64 hexadecimal digits follow `\(first)`.") }
                switch prefix {
                case Self.signerPrefix: signer = found
                case Self.stolenPrefix: stolen.insert(found)
                default: pins.insert(Digest(bytes))
                }
            default:
                // Word processors replace hyphens with other dashes.
                let part = String(line).filter {
                    $0.unicodeScalars.first?.properties.isDash != true
                }
                guard key == nil, keyLines.isEmpty || RecoveryKey(part) == nil else {
                    throw invalid(
                        "If it continues the previous line, join the two. If it is a comment, start it with #.",
                        line: key == nil ? keyLines.first : nil
                    )
                }
                keyLines.append(number)
                if words.utf8.count < Self.keyBytesMax {
                    words += part
                    key = RecoveryKey(words)
                }
            }
        }
        guard let key else {
            let place = keyLines.first.map { " in line \($0)" } ?? ""
            throw ParseError(
                description: """
                    does not contain a valid recovery key\(place). A recovery key consists of 14 \
                    groups of four letters and digits. Check the file for typing errors.
                    """
            )
        }
        self.key = key
    }
}
