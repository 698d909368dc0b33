/// Returns the lowercase hexadecimal encoding of `bytes`, with two digits for each byte.
package func hexadecimal(_ bytes: some Collection<UInt8>) -> String {
    var text: [UInt8] = []
    text.reserveCapacity(bytes.count * 2)
    hexadecimal(bytes, into: &text)
    return String(decoding: text, as: UTF8.self)
}

/// Appends the lowercase hexadecimal encoding of `bytes` to `output`.
///
/// Use this form for secrets, because a `String` cannot be wiped.
package func hexadecimal(_ bytes: some Collection<UInt8>, into output: inout [UInt8]) {
    func digit(_ value: UInt8) -> UInt8 {
        value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
    }
    for byte in bytes {
        output.append(digit(byte >> 4))
        output.append(digit(byte & 15))
    }
}

/// Decodes pairs of hexadecimal digits. Returns nil for any other text.
///
/// The result is allocated once, so decoding a secret leaves no copy in a discarded buffer.
package func hexadecimalBytes(
    _ text: some Collection<UInt8>,
    allowsUppercase: Bool = false
) -> [UInt8]? {
    guard text.count.isMultiple(of: 2),
        allowsUppercase || !text.contains(where: (UInt8(ascii: "A")...UInt8(ascii: "F")).contains)
    else { return nil }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count / 2)
    var digits = text.makeIterator()
    while let first = digits.next(), let second = digits.next() {
        guard let high = hexDigit(first), let low = hexDigit(second) else { return nil }
        bytes.append(high << 4 | low)
    }
    return bytes
}

/// Decodes pairs of lowercase hexadecimal digits. Returns nil for any other text.
package func hexadecimalBytes(_ text: some StringProtocol) -> [UInt8]? {
    hexadecimalBytes(text.utf8)
}

/// Returns the value of an ASCII hexadecimal digit of either case, or nil for any other byte.
@inlinable @inline(__always)
package func hexDigit(_ byte: UInt8) -> UInt8? {
    switch byte {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): byte &- UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): byte &- UInt8(ascii: "a") &+ 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): byte &- UInt8(ascii: "A") &+ 10
    default: nil
    }
}
