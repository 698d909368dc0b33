/// The header of a regular file in a POSIX ustar archive.
///
/// - SeeAlso: POSIX.1-2017, `pax`, "ustar Interchange Format".
struct TarHeader {
    static let blockBytes = 512
    /// The largest file size that eleven octal digits can express.
    static let sizeMax = 1 << 33 - 1

    private static let sizeField = 124..<136
    private static let checksumField = 148..<156
    private static let typeOffset = 156
    private static let prefixOffset = 345

    let name: String
    let size: Int

    init(name: String, size: Int) { (self.name, self.size) = (name, size) }

    /// Returns nil unless the block is an intact header of a regular file with a short name.
    init?(_ block: [UInt8]) {
        func number(_ field: Range<Int>) -> Int? {
            let digits = block[field].prefix { $0 != 0 && $0 != UInt8(ascii: " ") }
            return Int(String(decoding: digits, as: UTF8.self), radix: 8)
        }
        guard number(Self.checksumField) == Self.checksum(of: block),
            block[Self.typeOffset] == UInt8(ascii: "0"), block[Self.prefixOffset] == 0,
            let size = number(Self.sizeField), size >= 0
        else { return nil }
        // Errors show the name, so it must not contain control characters.
        let name = block[..<100].prefix { $0 != 0 }.map { (32..<127).contains($0) ? $0 : 0x3F }
        self.init(name: String(decoding: name, as: UTF8.self), size: size)
    }

    /// The number of zero bytes that follow the content.
    var padding: Int { -size & (Self.blockBytes - 1) }

    var encoded: [UInt8] {
        var block = [UInt8](repeating: 0, count: Self.blockBytes)
        func put(_ text: String, at offset: Int) {
            block.replaceSubrange(offset..<offset + text.utf8.count, with: text.utf8)
        }
        func put(_ number: Int, in field: Range<Int>) {
            let digits = String(number, radix: 8)
            let zeros = String(repeating: "0", count: field.count - 1 - digits.count)
            put(zeros + digits, at: field.lowerBound)
        }
        put(name, at: 0)
        put(0o600, in: 100..<108)
        // A constant owner and time make the archives of equal data equal.
        for field in [108..<116, 116..<124] { put(0, in: field) }
        put(1_000_000_000, in: 136..<148)
        put(size, in: Self.sizeField)
        put("0", at: Self.typeOffset)
        put("ustar\000", at: 257)
        put(Self.checksum(of: block), in: Self.checksumField)
        return block
    }

    private static func checksum(of block: [UInt8]) -> Int {
        block.indices.reduce(0) { $0 + (checksumField.contains($1) ? 32 : Int(block[$1])) }
    }
}
