import Encryption

/// Unpredictable bytes for one partition's decisions. The kernel's come in with each turn (`stir`), so that
/// no two lives of a machine draw the same, a copied memory included; and each draw replaces what it was made
/// from, so that who reads the memory learns nothing of keys that were made before. The same seed and the
/// same turns give the same bytes: a simulated run repeats.
package struct RandomStream: Sendable {
    private var state: [UInt8]
    /// What came in last.
    private var fresh: [UInt8] = []

    /// - Parameter seed: at least 32 bytes, from the kernel in production.
    package init(seed: [UInt8]) {
        precondition(seed.count >= 32, "a seed has at least 32 bytes")
        state = Cipher.sha256(seed)
    }

    /// Takes in a turn's own bytes, once.
    package mutating func stir(_ entropy: [UInt8]) {
        guard entropy != fresh else { return }
        fresh = entropy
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
