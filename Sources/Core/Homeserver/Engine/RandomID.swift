import Primitives

/// An ID of 16 random bytes in hexadecimal, which is not a secret. `Subject` only keeps the IDs of
/// different things apart.
package struct RandomID<Subject>: ByteStringRepresentable {
    package static var randomCount: Int { 16 }
    package static var textCount: Int { 2 * randomCount }

    package let raw: String

    /// Creates an ID from `randomCount` fresh random bytes.
    package init(random: [UInt8]) { raw = hexadecimal(random) }

    /// Parses an ID. Returns nil if the text is not a valid ID.
    package init?(_ text: String) {
        guard text.utf8.count == Self.textCount,
            text.utf8.allSatisfy("0123456789abcdef".utf8.contains)
        else { return nil }
        raw = text
    }

    package init(trusted text: String) { raw = text }
}
