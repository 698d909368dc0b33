import Encryption
import MatrixModel

/// The WebAuthn client data, in which the browser reports the origin and the challenge of a
/// response.
///
/// - SeeAlso: <https://www.w3.org/TR/webauthn-3/#dictionary-client-data>
struct PasskeyClientData: Sendable {
    static let bytesMax = 4_096

    /// The SHA-256 hash of the client data, which the passkey signs.
    let hash: [UInt8]
    let challenge: String

    /// Parses and validates the client data. Unknown members are ignored, because browsers may add
    /// members.
    init(
        _ bytes: [UInt8],
        for purpose: WebAuthnChallenge.Purpose,
        at relyingParty: RelyingParty
    ) throws(PasskeyError) {
        let limits = JSONLimits(bytes: Self.bytesMax, depth: 4, values: 64)
        guard let data = try? JSONValue(parsing: bytes, limits: limits),
            let challenge = data["challenge"]?.string
        else { throw .malformed }
        let type = purpose == .register ? "webauthn.create" : "webauthn.get"
        guard data["type"] == .string(type) else { throw .wrongPurpose }
        guard data["origin"] == .string(relyingParty.origin), data["topOrigin"] == nil,
            data["crossOrigin"] == nil || data["crossOrigin"] == false
        else { throw .wrongOrigin }
        self.challenge = challenge
        hash = Cipher.sha256(bytes)
    }
}
