package import Encryption

/// The keys for reading an archive: one to decrypt it and one to verify its signature.
package struct ArchiveCredentials: Sendable {
    /// The key that decrypts an archive.
    package enum Key: Sendable {
        /// The recovery key, which decrypts everything.
        case recovery(RecoveryKey)
        /// The server's keys, which decrypt the log entries that the nodes already hold, but not
        /// the backed-up keys. Without any key, only the signature is verified.
        case servers([SecretKey])
    }

    package var key: Key
    /// The expected signer, or nil to skip signature verification.
    package var signer: BackupTrust?

    package init(_ key: Key, signer: BackupTrust?) {
        self.key = key
        self.signer = signer
    }
}
