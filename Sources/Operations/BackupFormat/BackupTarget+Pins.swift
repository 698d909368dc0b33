package import Encryption

/// The pinning of the files that a key signed before it was stolen.
extension BackupTarget {
    /// Reads the backup, and returns the pins with which a reader no longer needs to trust the
    /// `earlier` signers. Returns nil if the target has no backup.
    ///
    /// A manifest does not contain the hashes of its objects, so the objects are pinned too. If
    /// `current` has signed a manifest, nothing that a thief has added after it is pinned.
    ///
    /// - Parameter isActive: Whether the cluster backs up to this target. `current` must then have
    ///   signed a manifest, or a thief could stall the target to have a forgery pinned.
    package func pins(
        replacing earlier: BackupTrust,
        with current: BackupSigner.PublicKey,
        key: RecoveryKey,
        isActive: Bool
    ) throws -> Set<Digest>? {
        let continued: BackupManifest?
        do { continued = try newestManifest(signedBy: BackupTrust([current])) } catch ArchiveError
            .corrupt
        { continued = nil }
        guard continued != nil || !isActive else {
            throw ArchiveError.unreachable(
                "this machine finds no backup with the new key there; repair the target, or stop "
                    + "it to pin it as it is"
            )
        }
        guard let newest = try continued ?? newestManifest(signedBy: earlier) else { return nil }
        guard try newest.recipient == key.recipient.fingerprint else {
            throw ArchiveError.wrongKey(wanted: newest.recipient.description)
        }
        var names = try manifestNames().filter { $0 <= Self.name(of: newest) }
        // The last manifests of the earlier signer list the small objects that were merged last.
        var objects = Set(newest.restorableObjects + (newest.replacedLog.last?.chain.objects ?? []))
        if continued == nil {
            names += [Self.manifestCopy, Self.erasedKeysName]
        } else {
            objects.subtract((try? BackupReadPlan(newest, at: nil).objects) ?? [])
        }
        var pins: Set<Digest> = []
        for name in names {
            let (message, signature) = BackupSigner.split(try storage.read(name) ?? [])
            if earlier.isSignature(signature, of: message) { pins.insert(Digest(of: message)) }
        }
        let credentials = ArchiveCredentials(.recovery(key), signer: earlier)
        for object in objects {
            // The object may be damaged, may have expired or may have the current signer.
            if let message = try signedMessage(of: object, with: credentials) {
                pins.insert(Digest(of: message))
            }
        }
        return pins
    }
}
