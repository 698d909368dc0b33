import Primitives

/// The checks and repairs of the small files in a target.
extension BackupTarget {
    /// The name of the signed list of all destroyed keys. With this list, a restore can use an
    /// older key set without undoing an erasure.
    package static let erasedKeysName = "erased-keys"
    private static let erasedKeysMagic = Array("WBLERAS1".utf8)

    /// Writes the list of destroyed keys.
    ///
    /// - Parameter keySet: The number of the first object of the current key set.
    package func writeErasedKeys(
        _ ids: RangeSet<UInt64>,
        keySet: UInt64,
        signedBy signer: BackupSigner
    ) throws {
        var writer = ByteWriter(reserving: 256)
        writer.raw(Self.erasedKeysMagic)
        writer.varint(keySet)
        writer.ranges(ids)
        let signature = try signer.signature(of: writer.bytes)
        try storage.write(writer.bytes + signature, as: Self.erasedKeysName)
    }

    /// Returns the IDs of the destroyed keys, or nil if the list is missing, corrupt or older than
    /// the key set of `manifest`.
    package func erasedKeys(
        of manifest: BackupManifest,
        signedBy signer: BackupTrust?
    ) throws -> RangeSet<UInt64>? {
        guard let bytes = try storage.read(Self.erasedKeysName) else { return nil }
        let (body, signature) = BackupSigner.split(bytes)
        guard body.starts(with: Self.erasedKeysMagic),
            signer?.isSignature(signature, of: body) != false
        else { return nil }
        var reader = ByteReader(body.dropFirst(Self.erasedKeysMagic.count))
        guard let keySet = try? reader.varint(), keySet >= manifest.keys.first else { return nil }
        return try? reader.ranges()
    }

    /// Returns the names of the corrupt manifests. It includes `newest` and its copy if they are
    /// missing.
    ///
    /// - Parameter earlier: The signers of the manifests before `newest`, if they differ.
    package func damagedManifests(
        upTo newest: BackupManifest,
        signedBy signer: BackupTrust?,
        earlier: BackupTrust? = nil
    ) throws -> [String] {
        let names = try manifestNames()
        let own = Self.name(of: newest)
        var damaged = names.contains { $0 >= own } ? [] : [own]
        for name in names + [Self.manifestCopy] {
            do {
                let isCopy = name == Self.manifestCopy
                guard let bytes = try storage.read(name) else {
                    // An older manifest may have been pruned since it was listed.
                    if isCopy || name == own { damaged.append(name) }
                    continue
                }
                // SFTP and WebDAV truncate the copy before they replace its contents.
                if isCopy, isRemote, bytes.isEmpty { continue }
                try BackupManifest.checkVersion(of: bytes)
                let isEarlier = name < own && !isCopy
                _ = try BackupManifest(bytes, signedBy: isEarlier ? earlier ?? signer : signer)
            } catch is ArchiveError { damaged.append(name) }
        }
        return damaged
    }

    /// Writes `backup-id` again if it is missing or corrupt and the target contains the backup of
    /// this timeline. Returns whether it did so.
    package func repairIdentity(
        _ id: [UInt8],
        lineage: [BackupManifest.RestorePoint],
        signedBy signer: BackupTrust
    ) throws -> Bool {
        if let found = try readIdentity(), found.count == id.count {
            // A takeover assigns a random ID, which shares hardly any bytes with the previous one.
            guard zip(found, id).count(where: { $0 == $1 }) >= id.count / 2 else { return false }
        }
        guard (try? newestManifest(signedBy: signer))?.lineage == lineage else { return false }
        try take(over: id)
        return true
    }

    /// Returns whether an object is present and has a valid signature.
    package func isIntact(
        _ object: BackupObject,
        with credentials: ArchiveCredentials
    ) throws -> Bool {
        try signedMessage(of: object, with: credentials) != nil
    }
}
