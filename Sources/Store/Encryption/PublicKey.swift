internal import CCipher

/// A third party's public key for verifying signatures that use SHA-256.
package enum PublicKey: Hashable, Sendable {
    /// An RSASSA-PKCS1-v1_5 key. Both numbers are big-endian.
    case rsa(modulus: [UInt8], exponent: [UInt8])
    /// An ECDSA key. Each coordinate has 32 bytes.
    case p256(x: [UInt8], y: [UInt8])

    /// Moduli below 2,048 bits are insecure, and those above 8,192 bits only cost time.
    private static let modulusBytes = 256...1_024
    private static let exponentBytesMax = 8
    private static let coordinateBytes = 32

    /// Returns whether the signature is valid. A malformed key gives false.
    package func isValid(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        switch self {
        case .rsa(let modulus, let exponent):
            let modulus = Array(modulus.drop { $0 == 0 })
            guard Self.modulusBytes.contains(modulus.count), signature.count == modulus.count,
                (1...Self.exponentBytesMax).contains(exponent.count)
            else { return false }
            return warbler_verify_rsa(
                modulus,
                modulus.count,
                exponent,
                exponent.count,
                message,
                message.count,
                signature,
                signature.count
            ) == 1
        case .p256(let x, let y):
            guard x.count == Self.coordinateBytes, y.count == Self.coordinateBytes,
                signature.count == 2 * Self.coordinateBytes
            else { return false }
            return warbler_verify_p256([4] + x + y, message, message.count, signature) == 1
        }
    }
}
