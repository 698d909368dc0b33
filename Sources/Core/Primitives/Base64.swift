/// Unpadded Base64 (Matrix appendices, "Unpadded Base64") in the standard or URL-safe alphabet (RFC
/// 4648, sections 4 and 5).
package enum Base64 {
    private static let letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
    private static let standard = Array("\(letters)+/".utf8)
    private static let urlSafe = Array("\(letters)-_".utf8)
    /// The value of each byte in an alphabet, or nil if the byte is not in it. Comparing the
    /// characters of a hash with ranges would cause many mispredicted branches.
    private static let standardValues = values(in: standard)
    private static let urlSafeValues = values(in: urlSafe)

    private static func values(in alphabet: [UInt8]) -> [UInt8?] {
        (0...UInt8.max).map { byte in alphabet.firstIndex(of: byte).map { UInt8($0) } }
    }

    /// Length of the encoding of `count` bytes.
    package static func encodedCount(_ count: Int) -> Int { (count * 4 + 2) / 3 }

    /// Returns the encoding with padding, for protocols other than Matrix.
    package static func padded(_ bytes: some Collection<UInt8>) -> String {
        let text = encode(bytes)
        return text + String(repeating: "=", count: (4 - text.utf8.count % 4) % 4)
    }

    package static func encode(
        _ bytes: some Collection<UInt8>,
        urlSafe isURLSafe: Bool = false
    )
        -> String
    {
        withContiguousBytes(by: bytes) { bytes in
            String(unsafeUninitializedCapacity: encodedCount(bytes.count)) {
                write(bytes, urlSafe: isURLSafe, to: $0)
            }
        }
    }

    package static func encode(
        _ bytes: some Collection<UInt8>,
        urlSafe isURLSafe: Bool = false,
        into output: inout [UInt8]
    ) {
        output += withContiguousBytes(by: bytes) { bytes in
            [UInt8](unsafeUninitializedCapacity: encodedCount(bytes.count)) {
                $1 = write(bytes, urlSafe: isURLSafe, to: $0)
            }
        }
    }

    /// Calls `body` with the bytes in contiguous memory. Every sync decodes and encodes a token,
    /// and generic per-byte iteration dominated that cost.
    private static func withContiguousBytes<Result>(
        by bytes: some Collection<UInt8>,
        _ body: (UnsafeBufferPointer<UInt8>) -> Result
    ) -> Result {
        bytes.withContiguousStorageIfAvailable(body)
            ?? Array(bytes).withUnsafeBufferPointer(body)
    }

    /// Writes the encoding and returns its length. `output` must have room for `encodedCount` bytes.
    package static func write(
        _ bytes: UnsafeBufferPointer<UInt8>,
        urlSafe isURLSafe: Bool,
        to output: UnsafeMutableBufferPointer<UInt8>
    ) -> Int {
        (isURLSafe ? urlSafe : standard).withUnsafeBufferPointer { alphabet in
            var count = 0
            var bits: UInt32 = 0
            var pending: UInt32 = 0
            for byte in bytes {
                bits = bits << 8 | UInt32(byte)
                pending += 8
                while pending >= 6 {
                    pending -= 6
                    output[count] = alphabet[Int(bits >> pending & 63)]
                    count += 1
                }
            }
            if pending > 0 {
                output[count] = alphabet[Int(bits << (6 - pending) & 63)]
                count += 1
            }
            return count
        }
    }

    /// Decodes Base64, or returns nil for an invalid character or length. Padding is optional.
    /// Trailing bits are ignored, because the specification's example seed has non-zero ones.
    package static func decode(
        _ text: some Collection<UInt8>,
        urlSafe isURLSafe: Bool = false
    ) -> [UInt8]? {
        withContiguousBytes(by: text) { read($0, urlSafe: isURLSafe) }
    }

    /// Decodes like `decode`, without the cost of a generic call.
    package static func read(
        _ text: UnsafeBufferPointer<UInt8>,
        urlSafe isURLSafe: Bool
    ) -> [UInt8]? {
        var count = text.count
        while count > 0, text[count - 1] == UInt8(ascii: "=") { count -= 1 }
        let padding = text.count - count
        guard count % 4 != 1, padding == 0 || text.count % 4 == 0 && padding <= 2 else {
            return nil
        }
        let values = isURLSafe ? urlSafeValues : standardValues
        // One allocation, so that decoding a secret leaves no copy in a discarded buffer.
        var output = [UInt8](repeating: 0, count: count * 3 / 4)
        var bits: UInt32 = 0
        var pending: UInt32 = 0
        var written = 0
        for byte in text[..<count] {
            guard let value = values[Int(byte)] else { return nil }
            bits = bits << 6 | UInt32(value)
            pending += 6
            if pending >= 8 {
                pending -= 8
                output[written] = UInt8(truncatingIfNeeded: bits >> pending)
                written += 1
            }
        }
        return output
    }

    package static func decode(_ text: String, urlSafe isURLSafe: Bool = false) -> [UInt8]? {
        decode(text.utf8, urlSafe: isURLSafe)
    }

    /// Decodes only what `encode` produces with the standard alphabet, as PHC strings require.
    /// Returns nil for padding and for trailing bits that are not zero.
    package static func decodeCanonical(_ text: some StringProtocol) -> [UInt8]? {
        decode(text.utf8).flatMap { encode($0).utf8.elementsEqual(text.utf8) ? $0 : nil }
    }

    /// True for the 43 characters of a 32-byte hash in the URL-safe alphabet.
    package static func isHash(_ text: some Collection<UInt8>) -> Bool {
        withContiguousBytes(by: text) {
            $0.count == 43 && $0.allSatisfy { urlSafeValues[Int($0)] != nil }
        }
    }
}
