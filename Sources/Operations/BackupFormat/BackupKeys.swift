package import Encryption
import KeyFiles

/// The keys with which a node writes and reads backups, derived from the server key generations.
package struct BackupKeys: Sendable {
    /// The number of the newest generation, which signs and encrypts.
    package let generation: UInt32
    package private(set) var signer: BackupSigner
    /// The key that recovery files contain. It belongs to the oldest generation that is not
    /// compromised, and endorses `signer`.
    package let anchor: BackupSigner.PublicKey
    /// The keys of the compromised generations.
    package let stolen: [BackupSigner.PublicKey]
    /// The secrets of all generations, newest first.
    private let secrets: [SecretKey]

    /// Derives the keys. Throws if all generations are compromised.
    package init(_ generations: [ServerKeyGeneration]) throws {
        let trusted = generations.trusted
        guard let oldest = trusted.first, let newest = trusted.last else {
            throw ArchiveError.unreachable("this node has not received the new server keys yet")
        }
        let first = BackupSigner(oldest.secret)
        generation = newest.number
        signer = trusted.count == 1 ? first : try BackupSigner(newest.secret, endorsedBy: first)
        anchor = try first.publicKey
        stolen = try generations.compromised.map {
            try BackupSigner($0.secret).publicKey
        }
        secrets = generations.reversed().map(\.secret)
    }

    /// The signers that no thief has.
    package var trusted: BackupTrust { BackupTrust([anchor]) }
    /// All signers that the cluster has had. They detect corruption, but not forgery.
    package var anySigner: BackupTrust { BackupTrust([anchor] + stolen) }

    /// The key with which the nodes can read the log entries in new objects.
    package var recordsKey: SecretKey { Cipher.derive(from: secrets[0], for: .backupRecords) }

    /// Returns credentials that decrypt log entries, which a node holds anyway, but not keys.
    package func credentials(_ signer: BackupTrust) -> ArchiveCredentials {
        let keys = secrets.map { Cipher.derive(from: $0, for: .backupRecords) }
        return ArchiveCredentials(.servers(keys), signer: signer)
    }

    /// Returns a function that chooses the credentials for checking an object of a manifest. A
    /// stolen signer is valid only for objects that a restore of the newest data does not read.
    package func checkCredentials(
        for manifest: BackupManifest
    ) -> (BackupObject) -> ArchiveCredentials {
        let needed = Set((try? BackupReadPlan(manifest, at: nil).objects) ?? [])
        let strict = credentials(trusted)
        // An earlier timeline can have generations that the source of the restore did not contain.
        let lenient = ArchiveCredentials(.servers([]), signer: anySigner)
        return { needed.contains($0) ? strict : lenient }
    }

    /// Returns the newest manifest of a target, or nil if it has no backup. A stolen signer counts
    /// only if the target has no trusted manifest.
    ///
    /// - Parameter isStrict: Whether to throw if an invalid manifest follows the stolen signer's.
    package func newestManifest(
        in target: BackupTarget,
        isStrict: Bool = false
    ) throws -> (manifest: BackupManifest, isTrusted: Bool)? {
        do {
            return try target.newestManifest(signedBy: trusted).map { ($0, true) }
        } catch ArchiveError.corrupt where !stolen.isEmpty {
            return try target.newestManifest(signedBy: anySigner, isStrict: isStrict).map {
                ($0, false)
            }
        }
    }

    /// Returns whether the writer of a target has a newer generation that these keys have endorsed.
    /// Each writer signs `erased-keys` with its own key, even if a stolen key signs its manifests.
    package func lacksGeneration(ofWriterOf target: BackupTarget) throws -> Bool {
        guard let file = try target.storage.read(BackupTarget.erasedKeysName) else { return false }
        let (message, signature) = BackupSigner.split(file)
        // A damaged file is no evidence.
        guard anySigner.isSignature(signature, of: message) else { return false }
        let unendorsed = Array(signature.prefix(BackupSigner.signatureCount))
        return try !secrets.contains {
            try BackupSigner($0).publicKey.isSignature(unendorsed, of: message)
        }
    }

    /// The signers of a backup that still needs a base backup with a stolen signature. Only the
    /// recovery file from before the theft accepts that base backup, so it must accept the rest too.
    package struct Interim: Sendable {
        /// The keys for objects, which are valid for both the earlier and a reissued recovery file.
        package let keys: BackupKeys
        /// The stolen signer, so that a reissued recovery file does not trust the manifest.
        package let manifestSigner: BackupSigner
        /// The name of the manifest from which the writer continues.
        package let predecessor: String
    }

    /// Returns the signers that continue a stolen signer's manifest in a target.
    ///
    /// - Throws: `ArchiveError.corrupt` if the manifest has changed since it was read.
    package func interim(after manifest: BackupManifest, in target: BackupTarget) throws -> Interim
    {
        let name = BackupTarget.name(of: manifest)
        let files = try [name, BackupTarget.manifestCopy].compactMap { try target.storage.read($0) }
        // A recovery file names the endorsing key, which is the oldest one that fits.
        let index = stolen.firstIndex { key in
            files.contains { (try? BackupManifest($0, signedBy: BackupTrust([key]))) == manifest }
        }
        guard let index else { throw ArchiveError.corrupt("the newest manifest has changed") }
        let oldestFirst = Array(secrets.reversed())
        let earlier = BackupSigner(oldestFirst[index])
        var keys = self
        keys.signer = try BackupSigner(oldestFirst[stolen.count], endorsedBy: earlier)
        return Interim(keys: keys, manifestSigner: earlier, predecessor: name)
    }

    /// Encrypts a target's credentials for storage in the log.
    package func seal(access: String) -> [UInt8] {
        guard !access.isEmpty else { return [] }
        let key = Cipher.derive(from: secrets[0], for: .backupCredentials)
        let nonce = Entropy.bytes(Cipher.nonceCount)
        return Cipher.sealWithNonce(key: key, nonce: nonce, aad: [], Array(access.utf8))
    }

    /// Decrypts credentials that any generation has sealed.
    package func open(access sealed: [UInt8]) throws -> String {
        guard !sealed.isEmpty else { return "" }
        for secret in secrets {
            let key = Cipher.derive(from: secret, for: .backupCredentials)
            if let access = try? Cipher.openWithNonce(key: key, aad: [], sealed[...]) {
                return String(decoding: access, as: UTF8.self)
            }
        }
        throw ArchiveError.unreachable(
            "no server key of this node decrypts the target's credentials"
        )
    }
}
