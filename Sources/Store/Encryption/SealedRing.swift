package import Primitives

/// The rings there are. Numbers are on disk: never reuse one.
package enum RingKind: UInt8, Sendable, CaseIterable {
    /// A node's own keys (`KeyRing`).
    case node = 1
    /// What replicated keys are wrapped under, the same on every node (`ClusterRing`).
    case cluster = 2

    /// Its file; the generation before lies beside it with `.prev`.
    package var fileName: String {
        switch self {
        case .node: "KEYRING"
        case .cluster: "CLUSTER-KEYRING"
        }
    }
}

/// What every ring's file has around its keys: who may open it, and how often it was written.
package struct RingEnvelope: Sendable {
    /// 16 random bytes that name the ring for ever.
    package let ringID: [UInt8]
    /// Counts the written states of this node's file from 1.
    package internal(set) var generation: UInt64
    package internal(set) var slots: [RootSlot]
    /// What the slots wrap and the keys lie under.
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

/// Keys that are kept in a file which a root key opens (Specs/Reference/Formats/Keyring.md). A value: every
/// change gives the next generation, which becomes true when the shell has written it.
package protocol SealedRing: Sendable {
    static var kind: RingKind { get }
    var envelope: RingEnvelope { get set }
    /// What lies sealed in the file. There are keys in it: wipe it.
    var body: [UInt8] { get }

    /// Reads back what `body` gave.
    init(envelope: RingEnvelope, body: [UInt8]) throws(DecodeError)

    /// A new ring that `root` opens. `random` gives that many bytes fit for keys.
    static func create(
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> Self

    /// Whether what one opens the other opens too.
    func holdsTheKeys(of other: Self) -> Bool
}

extension SealedRing {
    package var ringID: [UInt8] { envelope.ringID }
    package var generation: UInt64 { envelope.generation }
    package var slots: [RootSlot] { envelope.slots }
}
