/// An email address that is safe to place in an SMTP command and in a header without quoting.
///
/// - SeeAlso: RFC 5322, section 3.2.3 (`dot-atom`).
package struct MailboxAddress: Sendable, Hashable {
    private static let bytesMax = 254

    package let text: String
    package let domain: String

    /// Returns nil unless the text has the form `name@domain` in ASCII.
    package init?(_ text: String) {
        // A mail client could decode "=?" as the start of an encoded word.
        guard text.utf8.count <= Self.bytesMax, !text.contains("=?") else { return nil }
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        // Some relays treat "%" and "!" as a route to another domain.
        guard parts.count == 2, Self.isDotAtom(parts[0], symbols: "#$&'*+-/=?^_`{|}~"),
            Self.isDotAtom(parts[1], symbols: "-")
        else { return nil }
        self.text = text
        domain = String(parts[1])
    }

    private static func isDotAtom(_ text: Substring, symbols: String) -> Bool {
        text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { atom in
            !atom.isEmpty
                && atom.allSatisfy {
                    $0.isASCII && ($0.isLetter || $0.isNumber || symbols.contains($0))
                }
        }
    }
}
