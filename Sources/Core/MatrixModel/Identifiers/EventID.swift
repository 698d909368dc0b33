import Primitives

/// An event ID: `$` and the reference hash in Base64, which is URL-safe since room version 4. Other
/// strings that begin with `$` are accepted but match no event.
package struct EventID: MatrixIdentifier {
    package let raw: String

    package init?(_ text: String) {
        guard text.utf8.first == UInt8(ascii: "$"),
            (2...identifierBytesMax).contains(text.utf8.count), !text.utf8.contains(0)
        else { return nil }
        raw = text
    }

    package init(trusted text: String) { raw = text }

    /// Creates the ID from a reference hash.
    ///
    /// - Parameter referenceHash: The 32-byte hash.
    /// - Parameter isURLSafe: Whether the room version uses URL-safe Base64.
    package init(referenceHash: [UInt8], urlSafe isURLSafe: Bool = true) {
        precondition(referenceHash.count == 32, "the reference hash is not 32 bytes long")
        raw = String(unsafeUninitializedCapacity: 1 + Base64.encodedCount(32)) { text in
            text[0] = UInt8(ascii: "$")
            let rest = UnsafeMutableBufferPointer(rebasing: text[1...])
            return referenceHash.withUnsafeBufferPointer {
                1 + Base64.write($0, urlSafe: isURLSafe, to: rest)
            }
        }
    }

    /// The 32-byte reference hash, or nil if the ID is not a hash.
    package var referenceHash: [UInt8]? {
        let text = raw.utf8.dropFirst()
        guard text.count == Base64.encodedCount(32) else { return nil }
        return Base64.decode(text, urlSafe: true) ?? Base64.decode(text)
    }
}
