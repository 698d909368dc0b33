import Primitives

/// What a directory knows people by for ever, as text and as the bytes that it compares.
package enum LDAPIdentifier {
    private static let guidCount = 16
    /// How Windows writes the bytes of a GUID: the first three groups from their ends.
    private static let order = [3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15]
    private static let groups = [4, 2, 2, 2, 6]

    /// Active Directory has 16 bytes where others have text.
    private static func isBinary(_ attribute: String) -> Bool {
        attribute.lowercased() == "objectguid"
    }

    /// Nil for what is none.
    package static func text(of value: [UInt8], in attribute: String) -> String? {
        guard isBinary(attribute) else { return String(validating: value, as: UTF8.self) }
        guard value.count == guidCount else { return nil }
        var rest = order.map { hexadecimal([value[$0]]) }[...]
        return groups.map { count in
            defer { rest = rest.dropFirst(count) }
            return rest.prefix(count).joined()
        }.joined(separator: "-")
    }

    /// Nil for a text that the directory cannot know anybody by.
    package static func value(of text: String, in attribute: String) -> [UInt8]? {
        guard isBinary(attribute) else { return Array(text.utf8) }
        let digits = text.utf8.filter { $0 != UInt8(ascii: "-") }
        guard let bytes = hexadecimalBytes(digits, allowsUppercase: true), bytes.count == guidCount
        else { return nil }
        // The permutation is its own inverse.
        return order.map { bytes[$0] }
    }
}
