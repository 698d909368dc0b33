package import Encryption
package import Primitives

/// The codec for the media IDs of preview images. An ID contains the encrypted URL of the image, so
/// every node can serve it without any stored state.
///
/// The encryption is deterministic. All nodes issue the same ID for a URL on the same day, so that
/// clients can cache the image.
///
/// - SeeAlso: `Specs/Formats/PreviewImageID.md`.
package struct PreviewImageID: Sendable {
    private static let version: UInt8 = 1
    /// IDs expire so that they cannot serve as permanent links to content outside the server.
    private static let validDays: UInt64 = 7
    private static let textBytesMax = 3_000

    private let encryptionKey: SecretKey
    private let nonceKey: SecretKey

    /// - Parameter key: A secret that all nodes share.
    package init(key: SecretKey) {
        encryptionKey = key.expanded(for: .previewImageID, number: 0)
        nonceKey = key.expanded(for: .previewImageID, number: 1)
    }

    /// Returns the media ID for the image at `url`.
    package func seal(_ url: NetworkURL, at time: WallTime) -> String {
        var writer = ByteWriter()
        writer.u32(UInt32(clamping: time.milliseconds / millisecondsPerDay))
        writer.raw(Array(url.text.utf8))
        let nonce = Array(Cipher.hmacSHA256(key: nonceKey, writer.bytes).prefix(Cipher.nonceCount))
        let header = [Self.version]
        let sealed = Cipher.sealGCM(key: encryptionKey, nonce: nonce, aad: header, writer.bytes)
        return Base64.encode(header + nonce + sealed, urlSafe: true)
    }

    /// Returns the URL in a media ID, or nil if the ID has expired or `seal` did not issue it.
    package func open(_ id: String, at time: WallTime) -> NetworkURL? {
        guard id.utf8.count <= Self.textBytesMax, let bytes = Base64.decode(id, urlSafe: true)
        else { return nil }
        var reader = ByteReader(bytes)
        guard (try? reader.u8()) == Self.version, let nonce = try? reader.raw(Cipher.nonceCount),
            let plaintext = try? Cipher.openGCM(
                key: encryptionKey,
                nonce: Array(nonce),
                aad: [Self.version],
                reader.rest()
            )
        else { return nil }
        reader = ByteReader(plaintext)
        guard let day = try? reader.u32(),
            time.milliseconds / millisecondsPerDay <= UInt64(day) + Self.validDays
        else { return nil }
        return NetworkURL(String(decoding: reader.rest(), as: UTF8.self))
    }
}
