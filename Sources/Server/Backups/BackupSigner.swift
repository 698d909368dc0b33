import Crypto
package import Encryption

/// Signs what a cluster backs up: anybody could close a file for a recovery key, and only the servers can sign it.
package struct BackupSigner: Sendable {
    package static let signatureCount = 64
    private let secret: SecretKey

    /// What a person keeps beside the recovery key.
    package struct PublicKey: Hashable, Sendable {
        package static let count = 32
        package let bytes: [UInt8]

        /// Nil for anything but 32 bytes.
        package init?(_ bytes: [UInt8]) {
            guard bytes.count == Self.count else { return nil }
            self.bytes = bytes
        }

        func isSignature(_ signature: [UInt8], of bytes: [UInt8]) -> Bool {
            (try? Curve25519.Signing.PublicKey(rawRepresentation: self.bytes))?
                .isValidSignature(signature, for: bytes) == true
        }
    }

    /// - Parameter secret: A secret of the servers; the same for as long as the cluster exists.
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
