package import Primitives

/// The kinds of key ring. The raw values are stored on disk; never reuse one.
package enum KeyRingKind: UInt8, Sendable, CaseIterable {
    /// A node's own keys (`KeyRing`).
    case node = 1
    /// The wrap keys, which are the same on every node (`ClusterKeyRing`).
    case cluster = 2

    /// The file name. The previous generation has the additional suffix `.prev`.
    package var fileName: String {
        switch self {
        case .node: "KEYRING"
        case .cluster: "CLUSTER-KEYRING"
        }
    }
}

/// The metadata that all key ring files share: ID, generation, key slots and ring key.
package struct KeyRingEnvelope: Sendable {
    /// The 16 random bytes that permanently identify the key ring.
    package let ringID: [UInt8]
    /// The version of this node's file, counted from 1.
    package internal(set) var generation: UInt64
    package internal(set) var slots: [RootSlot]
    /// The key that the slots wrap and that protects the body.
    var ringKey: SecretKey

    init(ringID: [UInt8], generation: UInt64, slots: [RootSlot], ringKey: SecretKey) {
        self.ringID = ringID
        self.generation = generation
        self.slots = slots
        self.ringKey = ringKey
    }

    /// The first generation, with one slot for `root`.
    init(ringID: [UInt8], root: SecretKey, random: (Int) -> [UInt8]) {
        let ringKey = SecretKey(drawnBy: random)
        let slot = RootSlot(
            .current,
            wrapping: ringKey,
            under: root,
            ringID: ringID,
            nonce: random(Cipher.nonceCount)
        )
        self.init(ringID: ringID, generation: 1, slots: [slot], ringKey: ringKey)
    }
}

/// A set of keys stored in a file that a root key decrypts (`Specs/Formats/Keyring.md`).
///
/// A key ring is a value. Each change returns the next generation, which takes effect once the
/// caller has written it to disk.
package protocol SealedKeyRing: Sendable {
    static var kind: KeyRingKind { get }
    var envelope: KeyRingEnvelope { get set }
    /// The plaintext of the file's encrypted part. It contains keys, so wipe it after use.
    var body: [UInt8] { get }

    /// Decodes the bytes that `body` returned.
    init(envelope: KeyRingEnvelope, body: [UInt8]) throws(DecodeError)

    /// Creates a key ring that `root` decrypts. `random` must return the given number of
    /// cryptographically secure bytes.
    static func create(
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> Self

    /// Returns whether both key rings contain the same keys.
    func hasSameKeys(of other: Self) -> Bool
}

extension SealedKeyRing {
    package var ringID: [UInt8] { envelope.ringID }
    package var generation: UInt64 { envelope.generation }
    package var slots: [RootSlot] { envelope.slots }
}
