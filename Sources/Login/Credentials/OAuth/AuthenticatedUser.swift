package import Encryption
package import Primitives

extension AuthenticatedUser {
    // MARK: In a browser that is logged in

    /// Encrypts the value as a browser session token.
    ///
    /// - Parameter browser: The hash of the separate secret that the browser holds.
    package func sealed(
        in browser: Digest,
        until end: WallTime,
        by codec: EncryptedTokenCodec,
        nonce: [UInt8]
    ) -> String {
        codec.seal(encoded(in: browser), until: end, nonce: nonce)
    }

    /// Returns the plaintext of a browser session token.
    package func encoded(in browser: Digest) -> [UInt8] {
        var writer = ByteWriter(reserving: 128)
        writer.raw(browser.bytes)
        encode(into: &writer)
        return writer.bytes
    }

    /// Decrypts a browser session token. Returns nil if it is invalid, has expired or belongs to
    /// another browser.
    package static func open(
        _ text: String,
        in browser: Digest,
        by codec: EncryptedTokenCodec,
        now: WallTime
    ) -> Self? {
        guard let payload = codec.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(payload.content)
        guard let owner = try? reader.raw(Digest.count), Digest(owner) == browser else {
            return nil
        }
        return try? Self(from: &reader)
    }
}
