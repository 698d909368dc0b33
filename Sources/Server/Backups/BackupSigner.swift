import Crypto
package import Encryption

/// An Ed25519 signer for a cluster's backups. Anyone can encrypt a file to a recovery key, so only
/// the signature proves that the cluster wrote it.
package struct BackupSigner: Sendable {
    package static let signatureCount = 64
    private let secret: SecretKey

    /// The verification key, which an administrator keeps with the recovery key.
    package struct PublicKey: Hashable, Sendable {
        package static let count = 32
        package let bytes: [UInt8]

        /// Returns nil unless `bytes` is 32 bytes long.
        package init?(_ bytes: [UInt8]) {
            guard bytes.count == Self.count else { return nil }
            self.bytes = bytes
        }

        func isSignature(_ signature: [UInt8], of bytes: [UInt8]) -> Bool {
            (try? Curve25519.Signing.PublicKey(rawRepresentation: self.bytes))?
                .isValidSignature(signature, for: bytes) == true
        }
    }

    /// Derives the signing key.
    ///
    /// - Parameter secret: A server secret that does not change during the cluster's lifetime.
    package init(_ secret: SecretKey) {
        self.secret = Cipher.derive(from: secret, for: .backupSignature)
    }

    private var key: Curve25519.Signing.PrivateKey {
        get throws {
            try secret.withExposedBytes {
                try Curve25519.Signing.PrivateKey(rawRepresentation: $0)
            }
        }
    }

    package var publicKey: PublicKey {
        get throws {
            guard let key = PublicKey(Array(try key.publicKey.rawRepresentation)) else {
                preconditionFailure("an Ed25519 key has 32 bytes")
            }
            return key
        }
    }

    package func signature(of bytes: [UInt8]) throws -> [UInt8] {
        Array(try key.signature(for: bytes))
    }
}
