import AdminProtocol
import Encryption
import Primitives
import Platform

/// A location to which backups are written. It has the following layout.
///
/// - `backup-id`: Identifies the target, because a different disk may be mounted at the same path.
/// - `manifests/TERM-NUMBER`: The last few signed manifests, which list the valid objects.
/// - `manifests/0`: The inquiry of a restored server that wants to take the target over.
/// - `manifest-copy`: A second copy of the newest manifest.
/// - `erased-keys`: The IDs of all destroyed keys.
/// - `base/NUMBER-TERM`: The objects of the base backups.
/// - `base-progress`: The objects of an unfinished base backup.
/// - `merged/NUMBER-TERM`: Large objects with the log entries after the oldest base backup.
/// - `log/NUMBER-TERM`: Small objects with newer entries, deleted some days after they are merged.
/// - `keys/NUMBER-TERM`: Keys, in two copies. Replaced objects are deleted after a week.
/// - `media/SHA-256`: Encrypted uploaded files, deleted a week after they are purged.
/// - `purged/SHA-256-TIME`: The time at which an uploaded file was purged.
/// - `NAME-ec`: The parity of the file `NAME`, unless that file has a second copy.
///
/// Files with other names are ignored.
package struct BackupTarget: Sendable {
    package let storage: any BackupStorage
    /// The downloads through which objects are read, or nil to read them directly.
    var downloads: ObjectDownloads?
    let rebuiltNames = Shared<Set<String>>([])

    /// The number of manifests that are never deleted.
    package static let retainedManifests = 16
    private static let identityDigitsMax = 32
    package static let identity = "backup-id"
    package static let manifestCopy = "manifest-copy"

    package init(_ storage: any BackupStorage) { self.storage = storage }

    /// The kind of an object. The raw value is the name of its directory.
    package enum Kind: String, Sendable, CaseIterable {
        case manifests, base, merged, log, keys, media
    }

    /// Pads a number with zeros, so that names sort in numeric order.
    private static func padded(_ number: UInt64) -> String {
        let text = String(number)
        return String(repeating: "0", count: max(0, 16 - text.count)) + text
    }

    package static func object(_ kind: Kind, _ number: UInt64, term: UInt64) -> String {
        "\(kind)/\(padded(number))-\(padded(term))"
    }

    package static func name(of manifest: BackupManifest) -> String {
        "\(Kind.manifests)/\(padded(manifest.term))-\(padded(manifest.number))"
    }

    // MARK: Target identity

    /// Creates any missing directories, tests that files can be written, read and deleted, and
    /// returns the target's ID.
    ///
    /// - Parameter id: The ID to assign if the target has none.
    package func prepare(id: [UInt8]) throws -> [UInt8] {
        // An older backup is refused before the first write. The caller reports corrupt manifests.
        do { _ = try newestManifest(signedBy: nil) } catch ArchiveError.corrupt {}
        try storage.prepare(Kind.allCases.map(\.rawValue))
        let text = Array("Warbler writes here.\n".utf8)
        try storage.write(text, as: "canary")
        let read = try storage.read("canary")
        try storage.remove("canary")
        guard read == text else {
            throw ArchiveError.corrupt(
                "the target failed a write test: the data read back differs from the data "
                    + "written"
            )
        }
        if let known = try readIdentity() { return known }
        try take(over: id)
        return id
    }

    /// Assigns a new ID to the target, so that the cluster that used it before can no longer write
    /// to it.
    package func take(over id: [UInt8]) throws {
        try storage.write(Array((hexadecimal(id) + "\n").utf8), as: Self.identity)
    }

    func readIdentity() throws -> [UInt8]? {
        try storage.read(Self.identity).flatMap {
            let digits = $0.filter { !"\r\n".utf8.contains($0) }
            return (1...Self.identityDigitsMax).contains(digits.count)
                ? hexadecimalBytes(digits) : nil
        }
    }

    /// Throws if the target does not have the given ID, in which case nothing may be written to it.
    package func check(id: [UInt8]) throws {
        guard try readIdentity() == id else {
            throw ArchiveError.unrecognized(
                "the backup-id file of the target is missing or has changed; check "
                    + "that the target is mounted on this node and that a restored server "
                    + "has not taken it over"
            )
        }
    }

    // MARK: Manifests

    /// Returns the newest readable manifest, or nil if the target has no backup. Throws if
    /// manifests exist but none is valid for this cluster.
    ///
    /// - Parameter isStrict: Whether to throw instead of falling back to an older manifest, which
    ///   would omit the newest data.
    package func newestManifest(
        signedBy signer: BackupTrust?,
        isStrict: Bool = false
    ) throws -> BackupManifest? {
        var corrupt: (name: String, error: ArchiveError)?
        var older: ArchiveError?
        var newer: (name: String, error: ArchiveError)?
        var newest: BackupManifest?
        for name in try manifestNames().reversed() where newest == nil {
            // Fall back to an older manifest if this one is corrupt, but not if its transfer
            // failed.
            do {
                guard let found = try manifest(named: name, signedBy: signer) else {
                    throw StorageError(message: "the manifest \(name) is listed but cannot be read")
                }
                // A manifest that was copied to another name must not pass as a newer one.
                if Self.name(of: found) == name { newest = found }
            } catch let error as ArchiveError {
                if case .olderVersion = error { older = older ?? error }
                if case .newerVersion = error { newer = newer ?? (name, error) }
                corrupt = corrupt ?? (name, .corrupt("\(name): \(error)"))
            }
        }
        if newest == nil, let older { throw older }
        do {
            if let copy = try manifest(named: Self.manifestCopy, signedBy: signer) {
                let name = Self.name(of: copy)
                if name > newest.map(Self.name(of:)) ?? "" { newest = copy }
                if name >= corrupt?.name ?? "" { corrupt = nil }
                if name >= newer?.name ?? "" { newer = nil }
            }
        } catch let error as ArchiveError {
            if newest == nil {
                corrupt = corrupt ?? ("", .corrupt("\(Self.manifestCopy): \(error)"))
            }
        }
        // An earlier manifest would hide everything that a newer release has written.
        if let newer { throw newer.error }
        guard let error = corrupt?.error else { return newest }
        guard let newest else { throw error }
        guard isStrict else { return newest }
        let time = utc(newest.state.clock.wallTime)
        throw ArchiveError.corrupt("\(error). The backup is intact up to \(time)")
    }

    /// Returns the paths of the files whose names are those of manifests, oldest first.
    ///
    /// - Parameter withUnfinished: Whether to include the empty files of a remote. SFTP and WebDAV
    ///   show such a file during an upload, and keep it if the writer crashes.
    func manifestNames(withUnfinished: Bool = false) throws -> [String] {
        let names = try manifestFiles(withUnfinished: withUnfinished).map(\.manifest)
        return Set(names).sorted()
    }

    /// Lists the manifests and their parity files. Either one is enough to read a manifest.
    private func manifestFiles(withUnfinished: Bool) throws -> [(name: String, manifest: String)] {
        try storage.files(in: Kind.manifests.rawValue).compactMap { name, bytes in
            guard bytes > 0 || !isRemote || withUnfinished else { return nil }
            let numbers = name.split(separator: "-").compactMap { UInt64($0) }
            let own = numbers.map(Self.padded).joined(separator: "-")
            guard numbers.count == 2, [own, own + Parity.suffix].contains(name) else { return nil }
            return ("\(Kind.manifests)/\(name)", "\(Kind.manifests)/\(own)")
        }
    }

    /// Reads a manifest, or returns nil if the file does not exist.
    ///
    /// - Throws: `ArchiveError` if the manifest is invalid.
    func manifest(
        named name: String,
        signedBy signer: BackupTrust?
    ) throws
        -> BackupManifest?
    {
        func decode(_ bytes: [UInt8]) throws -> BackupManifest {
            try BackupManifest.checkVersion(of: bytes)
            return try BackupManifest(bytes, signedBy: signer)
        }
        let bytes = try storage.read(name)
        let stored = Result { try bytes.map(decode) }
        guard (try? stored.get()) == nil, name != Self.manifestCopy else { return try stored.get() }
        let bytesMax = DirectoryStorage.smallBytesMax
        if let rebuilt = try rebuild(name, bytesMax: bytesMax, verify: { try? decode($0) }) {
            return rebuilt
        }
        guard bytes == nil, try storage.read(name + Parity.suffix) != nil else {
            return try stored.get()
        }
        throw ArchiveError.corrupt("only a damaged parity file is left")
    }

    /// Writes a manifest twice, because damage to one file would otherwise lose the newest data.
    ///
    /// - Parameter withCopy: Whether the second file is `manifest-copy` instead of a parity file.
    package func write(
        _ manifest: BackupManifest,
        signedBy signer: BackupSigner,
        withCopy: Bool = true
    ) throws {
        let bytes = try manifest.signed(by: signer)
        try storage.write(bytes, as: Self.name(of: manifest))
        guard !withCopy else { return try storage.write(bytes, as: Self.manifestCopy) }
        try storage.write(Parity.encode(bytes), as: Self.name(of: manifest) + Parity.suffix)
    }

    /// Returns the names of the manifests that can be deleted.
    ///
    /// - Parameter onlyOwnEra: Whether to omit the manifests from before the last takeover.
    package func oldManifests(before newest: BackupManifest, onlyOwnEra: Bool) throws -> [String] {
        let term = BackupManifest.firstTerm(of: onlyOwnEra ? newest.era : 0)
        // Planted files with later names must not displace the real manifests.
        let (first, last) = ("\(Kind.manifests)/\(Self.padded(term))", Self.name(of: newest))
        let files = try manifestFiles(withUnfinished: true)
            .filter { first <= $0.manifest && $0.manifest <= last }
        let kept = Set(files.map(\.manifest)).sorted().suffix(Self.retainedManifests)
        return files.filter { !kept.contains($0.manifest) }.map(\.name)
    }

    /// A file whose name is that of an object or of its parity.
    package struct ObjectFile: Hashable, Sendable {
        package let kind: Kind
        package let number: UInt64
        package let term: UInt64
        private(set) var isParity = false

        init(kind: Kind, number: UInt64, term: UInt64) {
            self.kind = kind
            self.number = number
            self.term = term
        }

        package init(_ object: BackupObject) {
            self.init(kind: object.kind, number: object.number, term: object.writer.term)
        }

        package var name: String {
            BackupTarget.object(kind, number, term: term) + (isParity ? Parity.suffix : "")
        }

        var parity: ObjectFile {
            var file = self
            file.isParity = true
            return file
        }

        /// The second copy, which only a key object has. Its name is that of an abandoned object of
        /// the previous era.
        var secondCopy: ObjectFile? {
            let era = BackupManifest.firstTerm(of: 1)
            return kind == .keys && term >= era
                ? ObjectFile(kind: kind, number: number, term: term - era) : nil
        }
    }

    /// Lists the files of a directory whose names are those of objects.
    func objectFiles(_ kind: Kind) throws -> [ObjectFile] {
        try storage.files(in: kind.rawValue).compactMap { name, _ -> ObjectFile? in
            let numbers = name.split(separator: "-").compactMap { UInt64($0) }
            guard numbers.count == 2 else { return nil }
            let file = ObjectFile(kind: kind, number: numbers[0], term: numbers[1])
            return [file, file.parity].first { $0.name == "\(kind)/\(name)" }
        }
    }

    /// Returns the objects that have expired or were abandoned. It omits those that a later manifest
    /// may list, so they can be deleted while the backup continues.
    ///
    /// - Parameter hasUnfinishedBase: Whether a base backup may continue the objects of earlier terms.
    package func unlisted(
        by manifest: BackupManifest,
        hasUnfinishedBase: Bool = false
    ) throws -> [ObjectFile] {
        let listed =
            manifest.objects.map(ObjectFile.init)
            + manifest.restorableObjects.map { ObjectFile($0).parity }
        let base = manifest.bases.last?.chain ?? BackupChain(.base)
        return try [manifest.keys, base, manifest.merged, manifest.log].flatMap {
            chain -> [ObjectFile] in
            let files = try objectFiles(chain.kind)
            let firstTerm = chain.kind == .base && hasUnfinishedBase ? 0 : manifest.term
            let later = files.filter {
                $0.term > manifest.term || $0.term >= firstTerm && $0.number > chain.last
            }
            let kept = Set(listed + later).union((listed + later).compactMap(\.secondCopy))
            return files.filter { !kept.contains($0) }
        }
    }

    /// Returns the size of the base backup objects that a manifest does not list yet, in bytes.
    package func unfinishedBaseBytes(after manifest: BackupManifest) throws -> Int {
        let listed = Set(
            manifest.chains.filter { $0.kind == .base }.flatMap(\.objects).map {
                ByteString($0.name)
            }
        )
        var sum = 0
        for (name, bytes) in try storage.files(in: Kind.base.rawValue)
        where !listed.contains(ByteString("\(Kind.base)/\(name)")) && !name.hasSuffix(Parity.suffix)
        {
            sum += min(bytes, Int.max - sum)
        }
        return sum
    }

    /// The total size of the target's objects, in bytes.
    package var size: Int {
        get throws {
            try Kind.allCases.reduce(0) { sum, kind in
                try storage.files(in: kind.rawValue).reduce(sum) {
                    $0 + min($1.bytes, Int.max - $0)
                }
            }
        }
    }
}
