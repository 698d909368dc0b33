package import Encryption
package import Homeserver
import Primitives

/// The address and the content of a queued email (`Specs/Formats/EmailQueue.md`).
package struct EmailPayload: Sendable, Hashable {
    private static let version: UInt8 = 1

    let address: EmailAddress
    let content: EmailContent

    package init(_ content: EmailContent, to address: EmailAddress) {
        (self.content, self.address) = (content, address)
    }

    /// Returns the bytes that the queue encrypts with the user key.
    ///
    /// - Parameter wrapper: A wrap key that is also needed to read the message. Backups contain the
    ///   user keys, but no wrap key.
    package func encoded(under wrapper: WrapKey?, random: (Int) -> [UInt8]) -> [UInt8] {
        var (outer, inner) = (ByteWriter(reserving: 1_024), ByteWriter(reserving: 1_024))
        inner.string(address.raw)
        content.encode(into: &inner)
        outer.u8(Self.version)
        outer.bool(wrapper != nil)
        guard let wrapper else { return outer.bytes + inner.bytes }
        let key = SecretKey(drawnBy: random)
        let header = WrappedHeader(kind: .user, id: .none, keyEpoch: 1, wrapEpoch: wrapper.epoch)
        outer.blob(KeyWrap.wrap(key, as: header, with: wrapper.key, nonce: random(12)))
        return outer.bytes + Cipher.sealWithNonce(key: key, nonce: random(12), aad: [], inner.bytes)
    }

    /// Decodes a message. Returns nil if `unwrap` does not have its wrap key.
    package static func decode(
        _ bytes: [UInt8],
        unwrap: ([UInt8]) -> SecretKey?
    ) throws -> EmailPayload? {
        var reader = ByteReader(bytes)
        let found = try reader.u8()
        guard found == version else { throw DecodeError.unknownVersion(UInt64(found)) }
        if try reader.bool() {
            guard let key = unwrap(Array(try reader.blob())) else { return nil }
            let plaintext = try Cipher.openWithNonce(key: key, aad: [], reader.rest())
            reader = ByteReader(plaintext)
        }
        guard let address = EmailAddress(try reader.string()) else {
            throw DecodeError.invalid("the address of a queued email is invalid")
        }
        return EmailPayload(try EmailContent(from: &reader), to: address)
    }
}
