import Encryption
import MatrixModel
package import Primitives

/// The state of a login in progress at an OIDC provider.
///
/// It is encrypted into the `state` parameter, so any node can complete the login and the URL
/// reveals none of it.
package struct OpenIDLogin: Sendable, Hashable {
    package static let secretCount = 32

    /// The ID of the expected provider. A response from another provider is rejected, even if the
    /// response does not include the issuer.
    package let provider: String
    package let beganAt: WallTime
    /// Whether the user must authenticate again despite an existing session at the provider.
    package let requiresReauthentication: Bool
    private let secret: [UInt8]

    /// Starts a login.
    ///
    /// - Parameter secret: 32 fresh random bytes.
    package init(
        at provider: String,
        requiresReauthentication: Bool = false,
        now: WallTime,
        secret: [UInt8]
    ) {
        precondition(secret.count == Self.secretCount, "the login secret is not 32 bytes long")
        self.provider = provider
        self.requiresReauthentication = requiresReauthentication
        beganAt = now
        self.secret = secret
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(provider)
        writer.u64(beganAt.milliseconds)
        writer.bool(requiresReauthentication)
        writer.raw(secret)
    }

    package init(from reader: inout ByteReader) throws {
        provider = try reader.string()
        beganAt = WallTime(milliseconds: try reader.u64())
        requiresReauthentication = try reader.bool()
        secret = Array(try reader.raw(Self.secretCount))
    }

    private func derivedValue(for label: KeyDerivationLabel) -> String {
        Base64.encode(Cipher.hmacSHA256(key: secret, label.bytes), urlSafe: true)
    }

    /// The PKCE code verifier, which ensures that only the requester can redeem the code (RFC
    /// 7636).
    package var verifier: String { derivedValue(for: .oidcCodeVerifier) }
    package var challenge: String {
        Base64.encode(Cipher.sha256(Array(verifier.utf8)), urlSafe: true)
    }
    /// The nonce that the provider returns in the ID token, which binds the token to this login.
    package var nonce: String { derivedValue(for: .oidcNonce) }
}
