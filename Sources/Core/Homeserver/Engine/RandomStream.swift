import Encryption

/// A cryptographically secure random generator for the decisions of one partition, based on a
/// SHA-256 ratchet.
///
/// Kernel entropy is mixed in on every scheduler iteration (`reseed`), so two runs of a machine
/// never produce the same bytes, even if its memory was cloned. Each draw replaces the state that
/// produced it, so reading the memory reveals nothing about earlier keys. The same seed and the
/// same entropy produce the same bytes, which makes simulations reproducible.
package struct RandomStream: Sendable {
    private var state: [UInt8]
    /// The entropy that was mixed in most recently.
    private var lastEntropy: [UInt8] = []

    /// Creates a generator.
    ///
    /// - Parameter seed: At least 32 bytes, which come from the kernel in production.
    package init(seed: [UInt8]) {
        precondition(seed.count >= 32, "the seed is shorter than 32 bytes")
        state = Cipher.sha256(seed)
    }

    /// Mixes in the entropy of one scheduler iteration. Repeated calls with the same bytes have no
    /// effect.
    package mutating func reseed(_ entropy: [UInt8]) {
        guard entropy != lastEntropy else { return }
        lastEntropy = entropy
        state = Cipher.sha256(state + entropy)
    }

    package mutating func bytes(_ count: Int) -> [UInt8] {
        var drawn: [UInt8] = []
        drawn.reserveCapacity(count + 32)
        while drawn.count < count {
            drawn += Cipher.sha256(state + [1])
            state = Cipher.sha256(state + [0])
        }
        drawn.removeLast(drawn.count - count)
        return drawn
    }

    package mutating func number() -> UInt64 {
        bytes(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
