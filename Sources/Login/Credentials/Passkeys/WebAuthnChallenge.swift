package import Encryption
package import MatrixModel
import Primitives

/// The user and browser to which a WebAuthn challenge is bound. The user's password has already
/// been verified.
package struct PasskeyHolder: Sendable, Hashable {
    /// The hash of the secret in the browser's cookie.
    package let browser: Digest
    package let userID: UserID
    /// The account's generation. Increasing it invalidates all earlier challenges.
    package let generation: UInt64

    package init(_ userID: UserID, generation: UInt64, in browser: Digest) {
        self.userID = userID
        self.generation = generation
        self.browser = browser
    }
}

/// A WebAuthn challenge, which a passkey signs.
///
/// The browser holds the challenge as an encrypted token, and the server stores nothing until it
/// receives a response. The server then records the challenge's ID until the challenge expires.
struct WebAuthnChallenge: Hashable {
    /// The lifetime in milliseconds, which equals the time that browsers wait for a passkey.
    static let lifetime: UInt64 = 5 * 60 * 1_000

    enum Purpose: UInt8 {
        case register = 1
        case authenticate = 2
    }

    let purpose: Purpose
    let holder: PasskeyHolder

    func sealed(by codec: EncryptedTokenCodec, now: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 96)
        writer.u8(purpose.rawValue)
        writer.raw(holder.browser.bytes)
        writer.string(holder.userID)
        writer.varint(holder.generation)
        return codec.seal(
            writer.bytes,
            until: now.adding(milliseconds: Self.lifetime),
            nonce: nonce
        )
    }

    /// Returns the expiry time of the token `text` if it encodes this challenge and has not
    /// expired; otherwise nil.
    func expiry(of text: String, by codec: EncryptedTokenCodec, now: WallTime) -> WallTime? {
        guard let payload = codec.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(payload.content)
        guard let purpose = try? Purpose(rawValue: reader.u8()), purpose == self.purpose,
            let browser = try? reader.raw(Digest.count), Digest(browser) == holder.browser,
            let userID: UserID = try? reader.string(), userID == holder.userID,
            let generation = try? reader.varint(), generation == holder.generation,
            reader.isAtEnd
        else { return nil }
        return payload.expiresAt
    }
}
