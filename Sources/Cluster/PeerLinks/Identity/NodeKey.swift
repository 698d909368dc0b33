import Crypto
package import Encryption
import NIOSSL
import Primitives

/// The Ed25519 public key that identifies a node to its peers.
package struct PeerKey: Hashable, Sendable, CustomStringConvertible {
    package static let count = 32
    package let bytes: [UInt8]

    /// Returns nil unless `bytes` has 32 bytes.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count == Self.count else { return nil }
        self.bytes = bytes
    }

    /// Extracts the key from a certificate and ignores all other fields. Returns nil if it is not
    /// an Ed25519 key.
    init?(of certificate: NIOSSLCertificate?) {
        guard let info = try? certificate?.extractPublicKey().toSPKIBytes(),
            info.starts(with: PeerCertificate.keyInfoPrefix)
        else { return nil }
        self.init(Array(info.dropFirst(PeerCertificate.keyInfoPrefix.count)))
    }

    /// The key in hexadecimal, for manual comparison.
    package var description: String { hexadecimal(bytes) }
}

/// A node identity key: the Ed25519 key pair with which a node authenticates to its peers
/// throughout its lifetime.
package struct NodeKey: Sendable {
    package let secret: SecretKey
    package let peerKey: PeerKey

    /// Derives the key pair.
    ///
    /// - Parameter secret: 32 random bytes that persist across restarts.
    package init(_ secret: SecretKey) {
        self.secret = secret
        let key = secret.withExposedBytes { Self.signingKey($0) }
        guard let peerKey = PeerKey(Array(key.publicKey.rawRepresentation)) else {
            preconditionFailure("cannot create a signing key from the secret")
        }
        self.peerKey = peerKey
    }

    func signature(of bytes: [UInt8]) -> [UInt8] {
        secret.withExposedBytes {
            guard let signature = try? Self.signingKey($0).signature(for: bytes) else {
                preconditionFailure("Ed25519 signing failed")
            }
            return Array(signature)
        }
    }

    private static func signingKey(_ bytes: [UInt8]) -> Curve25519.Signing.PrivateKey {
        guard let key = try? Curve25519.Signing.PrivateKey(rawRepresentation: bytes) else {
            preconditionFailure("cannot create a signing key from the secret")
        }
        return key
    }
}
