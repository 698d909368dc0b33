import Primitives

/// A builder for LDAP search filters (RFC 4515).
package enum LDAPFilter {
    /// Returns `(attribute=value)`. The value is escaped to prevent filter injection.
    package static func equals(_ attribute: String, _ value: some Sequence<UInt8>) -> String {
        "(\(attribute)=\(escaped(value)))"
    }

    package static func all(_ parts: [String]) -> String { "(&\(parts.joined()))" }
    package static func any(_ parts: [String]) -> String { "(|\(parts.joined()))" }

    /// Escapes every byte except letters, digits and a few characters that have no meaning in a
    /// filter.
    private static func escaped(_ value: some Sequence<UInt8>) -> String {
        var text = ""
        for byte in value {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."),
                UInt8(ascii: "_"), UInt8(ascii: "@"):
                text.unicodeScalars.append(Unicode.Scalar(byte))
            default: text += "\\" + hexadecimal([byte])
            }
        }
        return text
    }
}
