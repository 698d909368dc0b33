import Primitives

/// A converter between the text form of a user's permanent LDAP identifier and its raw attribute
/// value.
package enum LDAPIdentifier {
    private static let guidCount = 16
    /// The byte order in which Windows displays a GUID: the first three groups are little-endian.
    private static let order = [3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15]
    private static let groups = [4, 2, 2, 2, 6]

    /// Returns whether the attribute is Active Directory's 16-byte `objectGUID`. Other identifiers
    /// are text.
    private static func isBinary(_ attribute: String) -> Bool {
        attribute.lowercased() == "objectguid"
    }

    /// Returns the text form of an attribute value, or nil if the value is invalid.
    package static func text(of value: [UInt8], in attribute: String) -> String? {
        guard isBinary(attribute) else { return String(validating: value, as: UTF8.self) }
        guard value.count == guidCount else { return nil }
        var rest = order.map { hexadecimal([value[$0]]) }[...]
        return groups.map { count in
            defer { rest = rest.dropFirst(count) }
            return rest.prefix(count).joined()
        }.joined(separator: "-")
    }

    /// Returns the raw attribute value, or nil if `text` is not a valid identifier.
    package static func value(of text: String, in attribute: String) -> [UInt8]? {
        guard isBinary(attribute) else { return Array(text.utf8) }
        let digits = text.utf8.filter { $0 != UInt8(ascii: "-") }
        guard let bytes = hexadecimalBytes(digits, allowsUppercase: true), bytes.count == guidCount
        else { return nil }
        // The permutation is its own inverse.
        return order.map { bytes[$0] }
    }
}
