/// The order of keys on disk: lexicographic by unsigned bytes, so that a prefix sorts before its
/// extensions.
package enum KeyOrder {
    /// Returns the smallest key above all keys that begin with `prefix`.
    ///
    /// The result is empty, meaning the end of the family, if the prefix is empty or consists only
    /// of 0xFF bytes.
    package static func end(ofPrefix prefix: [UInt8]) -> [UInt8] {
        var end = prefix
        while let last = end.popLast() {
            if last < 0xFF {
                end.append(last + 1)
                return end
            }
        }
        return []
    }

    package static func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        a.withUnsafeBytes { a in b.withUnsafeBytes { b in compare(a, b) < 0 } }
    }

    /// Returns a negative number, zero or a positive number, like `memcmp`. The length breaks ties.
    package static func compare(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
        guard let left = a.baseAddress, let right = b.baseAddress else { return a.count - b.count }
        let common = min(a.count, b.count)
        var offset = 0
        while offset + 8 <= common {
            let order = compareWords(left + offset, right + offset)
            if order != 0 { return order }
            offset += 8
        }
        if offset < common, common >= 8 {
            // Overlap with bytes already known to be equal, so that the last load is a whole word.
            let order = compareWords(left + (common - 8), right + (common - 8))
            return order != 0 ? order : a.count - b.count
        }
        while offset < common {
            let (one, other) = (
                left.load(fromByteOffset: offset, as: UInt8.self),
                right.load(fromByteOffset: offset, as: UInt8.self)
            )
            if one != other { return one < other ? -1 : 1 }
            offset += 1
        }
        return a.count - b.count
    }

    @inline(__always)
    private static func compareWords(_ a: UnsafeRawPointer, _ b: UnsafeRawPointer) -> Int {
        let left = UInt64(bigEndian: a.loadUnaligned(as: UInt64.self))
        let right = UInt64(bigEndian: b.loadUnaligned(as: UInt64.self))
        return left == right ? 0 : left < right ? -1 : 1
    }
}
