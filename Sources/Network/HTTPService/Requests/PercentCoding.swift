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

    static func decodeBytes(_ bytes: ArraySlice<UInt8>, plusIsSpace: Bool) -> [UInt8]? {
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        var index = bytes.startIndex
        while index < bytes.endIndex {
            let byte = bytes[index]
            if byte == 0x25 {
                guard bytes.endIndex - index > 2, let high = hexDigit(bytes[index + 1]),
                    let low = hexDigit(bytes[index + 2])
                else { return nil }
                result.append(high << 4 | low)
                index += 3
            } else {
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
        guard bytes.count >= CombiningMarks.shortestViolation,
            bytes.contains(where: { $0 == 0x25 || $0 >= 0x80 })
        else { return false }
        return bytes.split(separator: 0x26).contains { item in
            guard item.count >= CombiningMarks.shortestViolation,
                let decoded = PercentCoding.decodeBytes(item, plusIsSpace: true)
            else { return false }
            return CombiningMarks.exceedLimit(in: decoded[...])
        }
    }

    func first(_ name: String) -> String? {
        // A request looks up only a few names, so scanning avoids allocating an array of items.
        var start = bytes.startIndex
        while start < bytes.endIndex {
            let end = Self.position(of: 0x26, in: bytes[start...])
            let (key, value) = Self.halves(of: bytes[start..<end])
            if Self.isNamed(key, name) { return PercentCoding.decode(value, plusIsSpace: true) }
            start = end + 1
        }
        return nil
    }

    /// Returns the index of the first occurrence of `byte`, or the end index.
    private static func position(of byte: UInt8, in bytes: ArraySlice<UInt8>) -> Int {
        bytes.withUnsafeBytes { raw in
            guard let start = raw.baseAddress, let found = memchr(start, Int32(byte), raw.count)
            else { return bytes.endIndex }
            return bytes.startIndex + (UnsafeRawPointer(found) - start)
        }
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
        let equals = position(of: 0x3d, in: item)
        return (item[..<equals], item[equals...].dropFirst())
    }

    private static func isNamed(_ key: ArraySlice<UInt8>, _ name: String) -> Bool {
        if key.elementsEqual(name.utf8) { return true }
        guard key.contains(where: { $0 == 0x25 || $0 == 0x2b }) else { return false }
        return PercentCoding.decode(key, plusIsSpace: true) == name
    }
}
