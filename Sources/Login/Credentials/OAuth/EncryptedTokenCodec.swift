package import Encryption
import MatrixModel
package import Primitives

/// A codec for encrypted, expiring tokens that clients and browsers hold in place of server-side
/// state.
///
/// Tokens are encrypted with AES-GCM, so the holder can neither read nor modify them. Any node can
/// decrypt a token that another node issued. So can a thief of the server keys: a token that grants
/// access also needs a stored `CredentialHash`.
package struct EncryptedTokenCodec: Sendable {
    /// The decrypted content of a token and its expiry time.
    package struct Payload: Sendable {
        package let content: [UInt8]
        package let expiresAt: WallTime
    }

    private let key: RotatingKey

    /// Derives the encryption key. A token can be decrypted only with the same label and number.
    package init(key: RotatingKey, for label: KeyDerivationLabel, number: UInt64? = nil) {
        self.key = key.expanded(for: label, number: number)
    }

    /// Encrypts `content` into a base64url token that expires at `end`.
    ///
    /// - Parameter nonce: 12 fresh random bytes.
    package func seal(_ content: [UInt8], until end: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 8 + content.count)
        writer.u64(end.milliseconds)
        writer.raw(content)
        let sealed = Cipher.sealWithNonce(key: key.newest, nonce: nonce, aad: [], writer.bytes)
        return Base64.encode(sealed, urlSafe: true)
    }

    /// Decrypts a token. Returns nil if it is invalid or has expired.
    package func open(_ text: some Collection<UInt8>, now: WallTime) -> Payload? {
        guard let bytes = Base64.decode(text, urlSafe: true) else { return nil }
        let plaintexts = key.accepted.lazy.compactMap {
            try? Cipher.openWithNonce(key: $0, aad: [], bytes[...])
        }
        guard let opened = plaintexts.first(where: { _ in true }) else { return nil }
        var reader = ByteReader(opened)
        guard let end = try? WallTime(milliseconds: reader.u64()), end >= now else { return nil }
        return Payload(content: Array(reader.rest()), expiresAt: end)
    }
}
