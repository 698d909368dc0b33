import Primitives

/// `$` and the reference hash in base64, from room version 4 on in the URL-safe alphabet. Other texts
/// that begin with `$` are accepted too: they name events nobody has.
package struct EventID: MatrixIdentifier {
    package let raw: String

    package init?(_ text: String) {
        guard text.utf8.first == UInt8(ascii: "$"),
            (2...identifierBytesMax).contains(text.utf8.count), !text.utf8.contains(0)
        else { return nil }
        raw = text
    }

    package init(trusted text: String) { raw = text }

    /// - Parameters:
    ///   - referenceHash: 32 bytes.
    ///   - isURLSafe: as the room's version has it.
    package init(referenceHash: [UInt8], urlSafe isURLSafe: Bool = true) {
        precondition(referenceHash.count == 32, "a reference hash is a SHA-256")
        var text: [UInt8] = [UInt8(ascii: "$")]
        text.reserveCapacity(44)
        Base64.encode(referenceHash, urlSafe: isURLSafe, into: &text)
        raw = String(decoding: text, as: UTF8.self)
    }

    /// The 32 bytes of the hash; nil when the ID is not one.
    package var referenceHash: [UInt8]? {
        let text = raw.utf8.dropFirst()
        guard text.count == Base64.encodedCount(32) else { return nil }
        return Base64.decode(text, urlSafe: true) ?? Base64.decode(text)
    }
}
