import Glibc
import Primitives

/// A percent-decoder (RFC 3986 §2.1). It rejects invalid UTF-8 instead of replacing it, so that
/// different byte sequences cannot decode to the same name.
package enum PercentCoding {
    /// Returns nil if an escape is malformed, or if the result is invalid UTF-8 or exceeds
    /// `CombiningMarks.runLimit`.
    package static func decode(
        _ bytes: ArraySlice<UInt8>,
        plusIsSpace: Bool = false
    ) -> String? {
        var isPlain = true
        for byte in bytes where byte == 0x25 || byte >= 0x80 || (plusIsSpace && byte == 0x2b) {
            isPlain = false
            break
        }
        if isPlain { return String(decoding: bytes, as: UTF8.self) }
        guard let decoded = decodeBytes(bytes, plusIsSpace: plusIsSpace),
            !CombiningMarks.exceedLimit(in: decoded[...])
        else { return nil }
        return String(validating: decoded, as: UTF8.self)
    }

    /// Decodes bytes of any encoding. Returns nil for a malformed escape, unless `isLenient` is set.
    package static func decodeBytes(
        _ bytes: ArraySlice<UInt8>,
        plusIsSpace: Bool,
        isLenient: Bool = false
    ) -> [UInt8]? {
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        var index = bytes.startIndex
        while index < bytes.endIndex {
            let byte = bytes[index]
            if byte == 0x25, bytes.endIndex - index > 2, let high = hexDigit(bytes[index + 1]),
                let low = hexDigit(bytes[index + 2])
            {
                result.append(high << 4 | low)
                index += 3
            } else {
                guard byte != 0x25 || isLenient else { return nil }
                result.append(plusIsSpace && byte == 0x2b ? 0x20 : byte)
                index += 1
            }
        }
        return result
    }
}

/// A query string in `application/x-www-form-urlencoded` format whose items are decoded on demand.
struct Query {
    private let bytes: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
    }

    /// Whether a decoded name or value exceeds `CombiningMarks.runLimit`.
    ///
    /// The accessors omit such an item. Callers use this property to reject the request instead.
    var hasTooManyCombiningMarks: Bool {
        guard bytes.count >= CombiningMarks.shortestViolation, !decodesToASCII else { return false }
        return bytes.split(separator: 0x26).contains { item in
            guard item.count >= CombiningMarks.shortestViolation,
                let decoded = PercentCoding.decodeBytes(item, plusIsSpace: true)
            else { return false }
            return CombiningMarks.exceedLimit(in: decoded[...])
        }
    }

    /// Whether no byte and no escape is above 0x7F, as in most inline filters.
    private var decodesToASCII: Bool {
        var followsPercent = false
        for byte in bytes {
            if byte > (followsPercent ? UInt8(ascii: "7") : 0x7f) { return false }
            followsPercent = byte == 0x25
        }
        return true
    }

    func first(_ name: String) -> String? {
        // A request looks up only a few names, so scanning avoids allocating an array of items.
        let base = bytes.startIndex
        return bytes.withUnsafeBytes { raw -> String? in
            func decoded(_ start: Int, _ end: Int) -> String? {
                PercentCoding.decode(bytes[base + start..<base + end], plusIsSpace: true)
            }
            var start = 0
            while start < raw.count {
                let end = Self.position(of: 0x26, in: raw, from: start)
                var (equals, isEncoded) = (start, false)
                while equals < end, raw[equals] != 0x3d {
                    if raw[equals] == 0x25 || raw[equals] == 0x2b { isEncoded = true }
                    equals += 1
                }
                let isLiteral =
                    equals - start == name.utf8.count
                    && raw[start..<equals].elementsEqual(name.utf8)
                if isLiteral || (isEncoded && decoded(start, equals) == name) {
                    return decoded(min(equals + 1, end), end)
                }
                start = end + 1
            }
            return nil
        }
    }

    /// Returns the offset of the next occurrence of `byte`, or the number of bytes.
    private static func position(of byte: UInt8, in raw: UnsafeRawBufferPointer, from: Int) -> Int {
        guard let base = raw.baseAddress,
            let found = memchr(base + from, Int32(byte), raw.count - from)
        else { return raw.count }
        return UnsafeRawPointer(found) - base
    }

    var items: [(name: String, value: String)] {
        bytes.split(separator: 0x26).compactMap { item in
            let (key, value) = Self.halves(of: item)
            guard let name = PercentCoding.decode(key, plusIsSpace: true),
                let value = PercentCoding.decode(value, plusIsSpace: true)
            else { return nil }
            return (name, value)
        }
    }

    private static func halves(
        of item: ArraySlice<UInt8>
    ) -> (ArraySlice<UInt8>, ArraySlice<UInt8>) {
        let equals = item.firstIndex(of: 0x3d) ?? item.endIndex
        return (item[..<equals], item[equals...].dropFirst())
    }
}
