/// The key with which the search index hashes the tokens of one sender's messages in one room.
///
/// It is derived from their content key, so the hashes cannot be reproduced once the room's key or
/// the sender's key has been destroyed. Discard it together with the content key.
package struct SearchHashKey: Sendable {
    private let secret: SecretKey

    package init(_ content: ContentKey) {
        self.init(secret: content.pseudoRandomKey.expanded(for: .searchIndex))
    }

    /// Creates a key whose first 16 bytes are the SipHash key.
    package init(secret: SecretKey) { self.secret = secret }

    /// Returns the SipHash-2-4 of each token, which is hashed as eight little-endian bytes.
    package func hashes(of tokens: [UInt64]) -> [UInt64] {
        secret.withUnsafeBytes { key in
            let low = UInt64(littleEndian: key.loadUnaligned(fromByteOffset: 0, as: UInt64.self))
            let high = UInt64(littleEndian: key.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            return tokens.map { SipHash.hash($0, low, high) }
        }
    }
}

/// The state of SipHash-2-4 (Aumasson and Bernstein, "SipHash: a fast short-input PRF").
///
/// libcrypto's implementation is not used, because setting it up for each input costs several times
/// as much as hashing eight bytes.
private struct SipHash {
    var v0, v1, v2, v3: UInt64

    static func hash(_ message: UInt64, _ low: UInt64, _ high: UInt64) -> UInt64 {
        var state = SipHash(
            v0: low ^ 0x736F_6D65_7073_6575,
            v1: high ^ 0x646F_7261_6E64_6F6D,
            v2: low ^ 0x6C79_6765_6E65_7261,
            v3: high ^ 0x7465_6462_7974_6573
        )
        state.absorb(message)
        // The last word holds only the length of the message.
        state.absorb(8 << 56)
        state.v2 ^= 0xFF
        for _ in 0..<4 { state.round() }
        return state.v0 ^ state.v1 ^ state.v2 ^ state.v3
    }

    private mutating func absorb(_ word: UInt64) {
        v3 ^= word
        round()
        round()
        v0 ^= word
    }

    @inline(__always)
    private mutating func round() {
        func rotated(_ word: UInt64, _ bits: UInt64) -> UInt64 {
            word &<< bits | word &>> (64 &- bits)
        }
        v0 &+= v1
        v1 = rotated(v1, 13) ^ v0
        v0 = rotated(v0, 32)
        v2 &+= v3
        v3 = rotated(v3, 16) ^ v2
        v0 &+= v3
        v3 = rotated(v3, 21) ^ v0
        v2 &+= v1
        v1 = rotated(v1, 17) ^ v2
        v2 = rotated(v2, 32)
    }
}
