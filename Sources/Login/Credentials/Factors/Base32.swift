/// An encoder for unpadded Base32 (RFC 4648), used for values that users copy by hand.
package enum Base32 {
    private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".utf8)

    package static func encode(_ bytes: [UInt8]) -> String {
        var (text, buffer, bits) = ([UInt8](), 0, 0)
        for byte in bytes {
            buffer = buffer << 8 | Int(byte)
            bits += 8
            while bits >= 5 {
                bits -= 5
                text.append(alphabet[buffer >> bits & 31])
            }
            buffer &= 1 << bits - 1
        }
        if bits > 0 { text.append(alphabet[buffer << (5 - bits) & 31]) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Splits `text` into groups of four characters.
    package static func grouped(_ text: String, by separator: Character = " ") -> String {
        var grouped = ""
        for (offset, letter) in text.enumerated() {
            if offset > 0, offset.isMultiple(of: 4) { grouped.append(separator) }
            grouped.append(letter)
        }
        return grouped
    }
}
