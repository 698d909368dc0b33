import Primitives

/// Decodes a string of hexadecimal digits, ignoring spaces.
func hex(_ text: String) -> [UInt8] {
    hexadecimalBytes(text.utf8.filter { $0 != UInt8(ascii: " ") }, allowsUppercase: true)!
}

/// `count` bytes that count up from `first`.
func counting(from first: UInt8, _ count: Int) -> [UInt8] {
    (0..<count).map { first &+ UInt8(truncatingIfNeeded: $0) }
}

/// Returns every copy of `bytes` with exactly one bit flipped.
func flips(of bytes: [UInt8]) -> some Sequence<[UInt8]> {
    (0..<bytes.count * 8).lazy.map { bit in
        var changed = bytes
        changed[bit / 8] ^= 1 << (bit % 8)
        return changed
    }
}
