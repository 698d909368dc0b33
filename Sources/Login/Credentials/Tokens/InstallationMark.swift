package import Encryption
import MatrixModel
import Primitives

/// The prefix of a device token's secret, which identifies the installation that issued the token.
///
/// The mark distinguishes a revoked token from a token of a server that has lost its data. The mark
/// is public and grants no access. See `Specs/Formats/AccessToken.md`.
package struct InstallationMark: Sendable {
    /// The installation that issued a token.
    package enum Issuer: Sendable {
        case this, other
        /// The token has no mark, because it is malformed or an early version issued it.
        case unknown
    }

    // Six bytes are exactly eight base64 characters, so tokens are compared without decoding.
    private static let marker = Array("issuer".utf8)
    private static let encodedMarker = Base64.encode(marker, urlSafe: true)

    private let bytes: [UInt8]
    private let encoded: String

    /// Derives the mark from a key that survives all rotations and restores.
    package init(key: SecretKey) {
        bytes = Self.marker + Cipher.hmacSHA256(key: key, Self.marker).prefix(6)
        encoded = Base64.encode(bytes, urlSafe: true)
    }

    /// Replaces the first 12 bytes of a secret with the mark.
    package func applied(to secret: [UInt8]) -> [UInt8] {
        bytes + secret.dropFirst(bytes.count)
    }

    /// Returns the issuer that an access token or refresh token names, without verifying the token.
    package func issuer(of token: String) -> Issuer {
        issuer(of: token, as: .refresh) ?? issuer(of: token, as: .access) ?? .unknown
    }

    private func issuer(of token: String, as kind: AccessToken.Kind) -> Issuer? {
        let payload = token.utf8.suffix(Base64.encodedCount(kind.bytesCount))
        guard payload.starts(with: Self.encodedMarker.utf8) else { return nil }
        return payload.starts(with: encoded.utf8) ? .this : .other
    }
}
