import Encryption
package import MatrixModel
package import Primitives

/// The time-based one-time password algorithm (RFC 6238) with the parameters that authenticator
/// apps use: HMAC-SHA-1, six digits and 30-second steps.
package enum TOTP {
    package static let secretCount = 20
    private static let stepSeconds: UInt64 = 30
    private static let digits = 6

    /// Returns the stored form of a secret. Unless it is 0, the server key generation at the time
    /// of the enrolment follows the secret.
    package static func stored(_ secret: [UInt8], keyGeneration: UInt32) -> [UInt8] {
        var writer = ByteWriter()
        writer.raw(secret)
        if keyGeneration > 0 { writer.u32(keyGeneration) }
        return writer.bytes
    }

    /// Decodes the result of `stored(_:keyGeneration:)`.
    package static func parse(stored: [UInt8]) -> (secret: [UInt8], keyGeneration: UInt32) {
        var reader = ByteReader(stored.dropFirst(secretCount))
        return (Array(stored.prefix(secretCount)), (try? reader.u32()) ?? 0)
    }

    package static func step(at time: WallTime) -> UInt64 {
        time.milliseconds / 1_000 / stepSeconds
    }

    package static func code(_ secret: [UInt8], step: UInt64) -> String {
        let counter = (0..<8).map { UInt8(truncatingIfNeeded: step >> (56 - 8 * $0)) }
        let digest = Cipher.hmacSHA1(key: secret, counter)
        let start = Int(digest[19] & 15)
        let number = digest[start..<start + 4].reduce(0) { $0 << 8 | UInt32($1) } & 0x7FFF_FFFF
        let text = String(number % 1_000_000)
        return String(repeating: "0", count: digits - text.count) + text
    }

    /// Returns the time step whose code matches `typed`, or nil if the code is wrong. The previous
    /// and next steps are also accepted, to allow for clock skew on the user's device.
    package static func step(
        of typed: String,
        _ secret: [UInt8],
        now time: WallTime
    ) -> UInt64? {
        // Some users enter the code as it is displayed, in two groups.
        let text = typed.filter { !$0.isWhitespace }
        let now = step(at: time)
        return [now, now &- 1, now + 1].first {
            Cipher.constantTimeEquals(Array(text.utf8), Array(code(secret, step: $0).utf8))
        }
    }

    /// Returns the `otpauth://` URI that an authenticator app reads from a QR code.
    package static func provisioningURI(_ secret: [UInt8], server: String, userID: UserID) -> String
    {
        let (server, user) = (PercentEncoding.encode(server), PercentEncoding.encode(userID.raw))
        return "otpauth://totp/\(server):\(user)?secret=\(Base32.encode(secret))&issuer=\(server)"
    }
}
