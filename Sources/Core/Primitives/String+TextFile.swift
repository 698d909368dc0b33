extension String {
    /// Decodes a file that an editor or a shell has saved as UTF-8 or UTF-16, and removes its byte
    /// order mark. Returns nil for any other encoding.
    package init?(textFile bytes: [UInt8]) {
        let isBigEndian = bytes.starts(with: [0xFE, 0xFF]) || bytes.first == 0
        if isBigEndian || bytes.starts(with: [0xFF, 0xFE]) || bytes.dropFirst().first == 0 {
            let units = stride(from: 1, through: bytes.count, by: 2).map { index -> UInt16 in
                // A stray last byte is kept, so that a damaged file does not appear valid.
                guard index < bytes.count else { return UInt16(bytes[index - 1]) }
                let unit = UInt16(bytes[index]) << 8 | UInt16(bytes[index - 1])
                return isBigEndian ? unit.byteSwapped : unit
            }
            self.init(decoding: units, as: UTF16.self)
        } else {
            self.init(validating: bytes, as: UTF8.self)
        }
        if unicodeScalars.first == "\u{FEFF}" { unicodeScalars.removeFirst() }
    }
}
