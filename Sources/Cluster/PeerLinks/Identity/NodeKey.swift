import Crypto
package import Encryption
import NIOSSL
import Primitives

/// What other nodes know a node by: the public half of its Ed25519 key.
package struct PeerKey: Hashable, Sendable, CustomStringConvertible {
    package static let count = 32
    package let bytes: [UInt8]

    /// Nil for anything but 32 bytes.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count == Self.count else { return nil }
        self.bytes = bytes
    }

    /// The key of a certificate; nil for one of another kind. What else a certificate says does not count.
    init?(of certificate: NIOSSLCertificate?) {
        guard let info = try? certificate?.extractPublicKey().toSPKIBytes(),
            info.starts(with: PeerCertificate.keyInfoPrefix)
        else { return nil }
        self.init(Array(info.dropFirst(PeerCertificate.keyInfoPrefix.count)))
    }

    /// In hexadecimal, for people to compare.
    package var description: String { hexadecimal(bytes) }
}

/// A node's own key. It proves to other nodes who it is, for as long as the node exists.
package struct NodeKey: Sendable {
    package let secret: SecretKey
    package let peerKey: PeerKey

    /// - Parameter secret: 32 random bytes, the same at each start of the node.
    package init(_ secret: SecretKey) {
        self.secret = secret
        let key = secret.withExposedBytes { Self.signingKey($0) }
        guard let peerKey = PeerKey(Array(key.publicKey.rawRepresentation)) else {
            preconditionFailure("an Ed25519 key has 32 bytes")
        }
        self.peerKey = peerKey
    }

    func signature(of bytes: [UInt8]) -> [UInt8] {
        secret.withExposedBytes {
            guard let signature = try? Self.signingKey($0).signature(for: bytes) else {
                preconditionFailure("signing needs no more than memory")
            }
            return Array(signature)
        }
    }

    private static func signingKey(_ bytes: [UInt8]) -> Curve25519.Signing.PrivateKey {
        guard let key = try? Curve25519.Signing.PrivateKey(rawRepresentation: bytes) else {
            preconditionFailure("any 32 bytes are an Ed25519 key")
        }
        return key
    }
}
