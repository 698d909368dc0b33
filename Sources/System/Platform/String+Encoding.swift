extension String {
    /// The characters of the bytes 0x80 to 0x9F in Windows-1252. The other bytes are as in Latin-1.
    private static let windows1252 = Array(
        "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8D}Ž\u{8F}\u{90}‘’“”•–—˜™š›œ\u{9D}žŸ".utf16
    )

    /// Decodes bytes as UTF-16 if they have that byte order mark, as UTF-8 if they are valid, and
    /// otherwise as Windows-1252.
    package init(guessingEncodingOf bytes: [UInt8]) {
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
            let high = bytes[0] == 0xFE ? 0 : 1
            let units = stride(from: 2, to: bytes.count - 1, by: 2).map { (index: Int) -> UInt16 in
                let (upper, lower) = (bytes[index + high], bytes[index + 1 - high])
                return UInt16(upper) << 8 | UInt16(lower)
            }
            self.init(decoding: units, as: UTF16.self)
        } else if let text = String(validating: bytes, as: UTF8.self) {
            self = text
        } else {
            let units = bytes.map { (byte: UInt8) -> UInt16 in
                byte & 0xE0 == 0x80 ? Self.windows1252[Int(byte & 0x1F)] : UInt16(byte)
            }
            self.init(decoding: units, as: UTF16.self)
        }
    }
}
