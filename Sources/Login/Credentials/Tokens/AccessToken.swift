package import Encryption
import MatrixModel
package import Primitives

/// The format of the tokens that clients hold: `wbt_<partition>_<secret>`.
///
/// The partition is the account's partition in base 62, so any node can route the lookup. The
/// secret is 32 bytes in base64url, which are random apart from any `InstallationMark`. The server
/// stores only an HMAC of the whole token, so stored data cannot be used to log in. Refreshable
/// tokens contain additional fields (see `RefreshTokens`).
package enum AccessToken {
    /// The kind of a token. The raw value is the token's prefix.
    package enum Kind: String, Sendable {
        /// A device's access token, sent as `Authorization: Bearer …`.
        case access = "wbt"
        /// A single-use login token (`m.login.token`), valid for two minutes.
        case login = "wlt"
        /// The access token of a device that uses refresh tokens.
        case expiring = "wbe"
        /// A refresh token, which is exchanged for a new pair of access and refresh tokens.
        case refresh = "wbr"
        /// A service token for the admin API, which is stored in the control partition.
        case service = "wbs"

        /// The size in bytes of the payload that follows the partition.
        var bytesCount: Int {
            switch self {
            case .access, .login, .service: secretCount
            case .expiring, .refresh: 60
            }
        }
    }

    package static let secretCount = 32
    private static let digits = Array(
        "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8
    )

    /// Formats a token.
    ///
    /// - Parameter secret: 32 fresh random bytes, or the payload that `RefreshTokens` builds from
    ///   them.
    package static func mint(_ kind: Kind, _ partition: PartitionID, secret: [UInt8]) -> String {
        precondition(
            secret.count == kind.bytesCount,
            "the secret has the wrong length for its kind of token"
        )
        return "\(kind.rawValue)_\(base62(partition.raw))_"
            + Base64.encode(secret, urlSafe: true)
    }

    /// Returns the partition in which to look up a token, or nil if `text` is not a well-formed
    /// token of this kind.
    package static func partition(of text: String, _ kind: Kind = .access) -> PartitionID? {
        var bytes = text.utf8[...]
        for byte in kind.rawValue.utf8 where bytes.popFirst() != byte { return nil }
        guard bytes.popFirst() == underscore else { return nil }
        var value: UInt32 = 0
        var count = 0
        while let byte = bytes.popFirst(), byte != underscore {
            guard count < 3, let digit = digit(byte) else { return nil }
            value = value * 62 + digit
            count += 1
        }
        guard count > 0, let partition = UInt16(exactly: value) else { return nil }
        count = 0
        for byte in bytes {
            guard digit(byte) != nil || byte == UInt8(ascii: "-") || byte == underscore else {
                return nil
            }
            count += 1
        }
        return count == Base64.encodedCount(kind.bytesCount) ? PartitionID(partition) : nil
    }

    /// Decodes the payload of a token whose format `partition(of:_:)` has already validated.
    static func secret(of text: String, _ kind: Kind) -> [UInt8]? {
        Base64.decode(text.utf8.suffix(Base64.encodedCount(kind.bytesCount)), urlSafe: true)
    }

    /// Returns the 32-byte HMAC-SHA-256 that is stored for a token.
    package static func mac(_ text: String, key: SecretKey) -> [UInt8] {
        Cipher.hmacSHA256(key: key, Array(text.utf8))
    }

    private static func base62(_ value: UInt16) -> String {
        var rest = Int(value)
        var text: [UInt8] = []
        repeat {
            text.append(digits[rest % 62])
            rest /= 62
        } while rest > 0
        return String(decoding: text.reversed(), as: UTF8.self)
    }

    private static let underscore = UInt8(ascii: "_")

    /// Returns the value of a base-62 digit, in the order of `digits`.
    private static func digit(_ byte: UInt8) -> UInt32? {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(byte - UInt8(ascii: "0"))
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(byte - UInt8(ascii: "A")) + 10
        case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(byte - UInt8(ascii: "a")) + 36
        default: nil
        }
    }
}
