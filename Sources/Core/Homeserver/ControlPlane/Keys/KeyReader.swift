package import Encryption
package import MatrixModel
import Primitives

/// The result of looking up an encryption key.
package enum Lookup<Key: Sendable>: Sendable {
    case found(Key)
    /// The key was destroyed, so the data that it encrypted is permanently erased.
    case destroyed
    /// The key is not on this node yet. The caller should retry.
    case absent
    /// The log entry that created the key was lost and the loss was accepted, so the key will never
    /// be available.
    case lost

    func flatMap<Other>(_ next: (Key) -> Lookup<Other>) -> Lookup<Other> {
        switch self {
        case .found(let key): next(key)
        case .destroyed: .destroyed
        case .absent: .absent
        case .lost: .lost
        }
    }
}

/// The result of looking up a secret key by ID in the node's key directory.
package typealias KeyLookup = Lookup<SecretKey>

/// Read access to the keys on this node, in memory or wrapped in the state store. It never waits
/// for another node.
package protocol KeyReader: Sendable {
    func key(_ id: UInt64) -> KeyLookup
    /// Returns the first unused key ID that is known to this node.
    func nextKeyID() throws -> UInt64
    /// The key that wraps new keys before they are appended to the log, or nil while this node's
    /// copy of the cluster's key ring is out of date.
    var wrapper: WrapKey? { get }
    /// The key that signs this server's events, or nil until the key partition's rows are on this
    /// node.
    var signer: SigningKey? { get }
    /// The server key generations after the first, oldest first.
    var generationRows: [ServerKeyGenerationRow] { get }
    /// Unwraps a key without caching it. Returns nil if the key cannot be decrypted.
    func unwrap(_ wrapped: [UInt8]) -> SecretKey?
}

extension KeyReader {
    /// The key ID of the server key generation for new content, or `.none` for the first one.
    var currentGeneration: KeyID { KeyID(generationRows.last?.keyID ?? 0) }

    /// Returns a server key that only a compromise replaces: the key `id` at first, and later the
    /// secret of the oldest generation that is not compromised.
    package func uncompromisedKey(initially id: UInt64) -> KeyLookup {
        key(generationRows.firstTrusted?.keyID ?? id)
    }
}

extension SigningKey {
    /// Returns the key that signs this server's events. Its ID is derived from the seed.
    package static func server(seed: SecretKey) -> SigningKey? {
        seed.withExposedBytes { seed in
            let name = Base64.encode(Digest(of: seed).bytes.prefix(4), urlSafe: true)
                .replacing("-", with: "_")
            return SigningKey(version: "w_" + name, seed: seed)
        }
    }
}
