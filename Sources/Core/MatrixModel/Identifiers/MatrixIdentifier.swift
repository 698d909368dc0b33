package import Primitives

extension String {
    /// The text after the first byte, which is an ASCII sigil.
    var withoutSigil: Substring { self[utf8.index(after: startIndex)...] }
}

/// A Matrix identifier: validated text, including its sigil, that is compared by its UTF-8 bytes.
///
/// - SeeAlso: Matrix specification, appendices, "Identifier Grammar".
package protocol MatrixIdentifier: ByteStringRepresentable {
    /// Returns nil if the text violates the grammar or is longer than 255 bytes.
    init?(_ text: String)
}

/// Longest identifier in bytes, sigil and domain included (appendices, "Identifier Grammar").
package let identifierBytesMax = 255

extension UnsafeBufferPointer<UInt8> {
    /// Returns the index of the colon in `&localpart:domain`. Returns nil if the text is too long,
    /// has another sigil, has a NUL in the localpart or lacks a valid server name.
    func colonOfIdentifier(sigil: UInt8) -> Int? {
        guard count <= identifierBytesMax, first == sigil,
            let colon = firstIndex(of: UInt8(ascii: ":")), !self[..<colon].contains(0),
            ServerName.isValid(UnsafeBufferPointer(rebasing: self[(colon + 1)...]))
        else { return nil }
        return colon
    }
}

/// The two parts of a checked `&localpart:domain`; nil when there is no colon.
func splitIdentifier(_ text: String) -> (localpart: Substring, server: Substring)? {
    guard let colon = text.utf8.firstIndex(of: UInt8(ascii: ":")) else { return nil }
    // `dropFirst` would also remove a combining mark that follows the sigil.
    return (text.withoutSigil[..<colon], text[text.utf8.index(after: colon)...])
}
