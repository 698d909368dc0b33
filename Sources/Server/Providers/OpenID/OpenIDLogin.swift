import Encryption
import MatrixModel
package import Primitives

/// A login that is under way at a provider: what this server must know when the person comes back. It travels sealed
/// in the `state`, so any node goes on with it, and whoever reads the address learns none of it.
package struct OpenIDLogin: Sendable, Hashable {
    package static let secretCount = 32

    /// Whose answer it waits for. Another one's is refused, also where a provider does not say who it is.
    package let provider: String
    package let beganAt: WallTime
    /// They are to log in there once more, whoever they are already.
    package let isAnew: Bool
    private let secret: [UInt8]

    /// - Parameter secret: fresh random bytes.
    package init(at provider: String, isAnew: Bool = false, now: WallTime, secret: [UInt8]) {
        precondition(secret.count == Self.secretCount, "a login's secret has 32 bytes")
        self.provider = provider
        self.isAnew = isAnew
        beganAt = now
        self.secret = secret
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(provider)
        writer.u64(beganAt.milliseconds)
        writer.bool(isAnew)
        writer.raw(secret)
    }

    package init(from reader: inout ByteReader) throws {
        provider = try reader.string()
        beganAt = WallTime(milliseconds: try reader.u64())
        isAnew = try reader.bool()
        secret = Array(try reader.raw(Self.secretCount))
    }

    private func derivedValue(for label: KeyDerivationLabel) -> String {
        Base64.encode(Cipher.hmacSHA256(key: secret, label.bytes), urlSafe: true)
    }

    /// Only who asked for the code can spend it (RFC 7636).
    package var verifier: String { derivedValue(for: .oidcCodeVerifier) }
    package var challenge: String {
        Base64.encode(Cipher.sha256(Array(verifier.utf8)), urlSafe: true)
    }
    /// Comes back in the ID token: it answers this login and no other.
    package var nonce: String { derivedValue(for: .oidcNonce) }
}
