/// A Bloom filter of the words in a message body. It is built once for an event, and then excludes
/// most members' names at a cost that does not depend on the length of the body.
///
/// A word is a run of ASCII word characters, or a pair of adjacent non-ASCII characters, because
/// push rules see a word boundary at every non-ASCII character.
package struct WordFilter: Sendable {
    private let blocks: [UInt64]

    package init(_ text: String) {
        var blocks = [UInt64](repeating: 0, count: 2 + text.utf8.count / 16)
        _ = Self.allWords(of: text) { block, bits in
            blocks[block % blocks.count] |= bits
            return true
        }
        self.blocks = blocks
    }

    /// The approximate memory size in bytes.
    package var cost: Int { 32 + 8 * blocks.count }

    /// Returns false if the text does not contain `phrase` at word boundaries, ignoring case.
    package func mayContain(_ phrase: String) -> Bool {
        !phrase.isEmpty && Self.allWords(of: phrase) { blocks[$0 % blocks.count] & $1 == $1 }
    }

    /// Returns `hash` extended by one character.
    static func mixed(_ hash: UInt64, _ value: UInt64) -> UInt64 {
        let product = (hash ^ value) &* 0x9E37_79B9_7F4A_7C15
        return product ^ (product >> 32)
    }

    /// Returns whether `predicate` accepts the hash of every word, as a block number and four bits.
    private static func allWords(of text: String, _ predicate: (Int, UInt64) -> Bool) -> Bool {
        func accepts(_ hash: UInt64) -> Bool {
            var bits: UInt64 = 0
            for index: UInt64 in 0..<4 { bits |= 1 &<< (hash >> (6 * index)) }
            return predicate(Int(hash >> 40), bits)
        }
        var word: UInt64?
        var previous: UInt64?
        for scalar in text.unicodeScalars {
            let value = UInt64(caseFolded(scalar).value)
            if value < 0x80, isWordCharacter(UInt8(value)) {
                (word, previous) = (mixed(word ?? 0, value), nil)
                continue
            }
            if let word, !accepts(word) { return false }
            if let previous, value >= 0x80, !accepts(mixed(previous, value)) { return false }
            (word, previous) = (nil, value >= 0x80 ? mixed(0, value) : nil)
        }
        return word.map(accepts) ?? true
    }
}
