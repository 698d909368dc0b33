import Crypto
package import Encryption

/// An Ed25519 signer for a cluster's backups. Anyone can encrypt a file to a recovery key, so only
/// the signature proves that the cluster wrote it.
package struct BackupSigner: Sendable {
    package static let signatureCount = 64
    /// The end of an endorsed signature. A plain Ed25519 signature cannot end with these bytes.
    private static let endorsementMagic = Array("WBLSIGN1".utf8)
    /// The size of a signature that is followed by the public key, its endorsement and the magic.
    static let endorsedCount = 2 * signatureCount + PublicKey.count + endorsementMagic.count

    private let secret: SecretKey
    /// The bytes that follow each signature. Empty unless another key vouches for this one.
    private var endorsement: [UInt8] = []

    /// The verification key, which an administrator keeps with the recovery key.
    package struct PublicKey: Hashable, Sendable {
        package static let count = 32
        package let bytes: [UInt8]

        /// Returns nil unless `bytes` is 32 bytes long.
        package init?(_ bytes: [UInt8]) {
            guard bytes.count == Self.count else { return nil }
            self.bytes = bytes
        }

        /// Returns whether this key, or a key that it has endorsed, has signed `message`.
        func isSignature(_ signature: [UInt8], of message: [UInt8]) -> Bool {
            let rest = signature.dropFirst(signatureCount)
            guard signature.count == endorsedCount,
                let key = PublicKey(Array(rest.prefix(Self.count)))
            else { return verifies(signature[...], message) }
            let endorsement = rest.dropFirst(Self.count).prefix(signatureCount)
            return (key == self || verifies(endorsement, endorsementMagic + key.bytes))
                && key.verifies(signature.prefix(signatureCount), message)
        }

        private func verifies(_ signature: ArraySlice<UInt8>, _ bytes: [UInt8]) -> Bool {
            (try? Curve25519.Signing.PublicKey(rawRepresentation: self.bytes))?
                .isValidSignature(signature, for: bytes) == true
        }
    }

    /// Derives the signing key.
    ///
    /// - Parameter secret: The secret of a server key generation.
    package init(_ secret: SecretKey) {
        self.secret = Cipher.derive(from: secret, for: .backupSignature)
    }

    /// Derives a signing key whose signatures are valid for every reader that trusts `earlier`.
    init(_ secret: SecretKey, endorsedBy earlier: BackupSigner) throws {
        self.init(secret)
        let key = try publicKey.bytes
        endorsement =
            try key + earlier.signature(of: Self.endorsementMagic + key) + Self.endorsementMagic
    }

    /// Splits a signed file into the message and its signature.
    static func split(_ bytes: [UInt8]) -> (message: [UInt8], signature: [UInt8]) {
        let isEndorsed = bytes.suffix(endorsementMagic.count).elementsEqual(endorsementMagic)
        let count = isEndorsed ? endorsedCount : signatureCount
        return (Array(bytes.dropLast(count)), Array(bytes.suffix(count)))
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
                preconditionFailure("cannot create a signing key from the secret")
            }
            return key
        }
    }

    package func signature(of bytes: [UInt8]) throws -> [UInt8] {
        Array(try key.signature(for: bytes)) + endorsement
    }
}
