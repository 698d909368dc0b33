package import Encryption
package import MatrixModel

/// What became of a key that was looked for.
package enum Lookup<Key: Sendable>: Sendable {
    case found(Key)
    /// Shredded: what it sealed is erased for ever.
    case destroyed
    /// Not on this node (yet): try again.
    case absent
    /// The record that made it was lost, and the loss accepted: it will never be here.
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

/// A key by its ID, as the node's key directory has it.
package typealias KeyLookup = Lookup<SecretKey>

/// The keys this node has, in memory or wrapped in its rows. Waits for no other node.
package protocol KeyReader: Sendable {
    func key(_ id: UInt64) -> KeyLookup
    /// The first key ID that no key has yet, as far as this node knows.
    func nextKeyID() throws -> UInt64
    /// What new keys are wrapped under before they are recorded; nil while this node's copy of the
    /// cluster's ring is behind.
    var wrapper: WrapKey? { get }
    /// Signs this server's events; nil until the key partition's rows are on this node.
    var signer: SigningKey? { get }
    /// Opens a wrapped key that is not to be remembered; nil when it does not open.
    func unwrap(_ wrapped: [UInt8]) -> SecretKey?
}
