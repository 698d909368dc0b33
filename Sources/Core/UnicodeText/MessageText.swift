import CICU

/// The searchable fields of a message, prepared for a ``MessageQuery`` and for the search index.
///
/// The text is folded, and has a mark before and after each word. A query marks its terms in the
/// same way. Every matching rule is therefore one search for bytes, which takes linear time.
///
/// - SeeAlso: `Specs/Reference/Search.md`.
package struct MessageText: Sendable {
    /// The version of ``tokens``. An index that was built with another version must be discarded.
    ///
    /// The upper half is a number that must increase when folding or tokens change. The lower half
    /// is the version of ICU.
    package static let tokenizerVersion: UInt64 = 1 << 32 | UInt64(WICU_version())

    // A message cannot contain these two bytes, because all of its white space becomes U+0020.
    static let wordMark = UInt8(ascii: "\t")
    private static let fieldEnd = UInt8(ascii: "\n")

    /// The marked text in UTF-8.
    private(set) var bytes: [UInt8] = []
    /// The number of folded code points, without marks.
    package private(set) var length = 0
    private var previous = CharacterClass.separator

    /// Folds `fields` in full. No term matches across two fields.
    package init(fields: [String]) {
        bytes.reserveCapacity(fields.reduce(0) { $0 + $1.utf8.count * 3 / 2 + 8 })
        for field in fields {
            append(folding: field)
            endWord()
            bytes.append(Self.fieldEnd)
        }
    }

    /// Marks the words of a text that is already folded.
    init(folded scalars: some Sequence<Unicode.Scalar>) {
        for scalar in scalars { append(scalar) }
        endWord()
    }

    /// The index tokens, each of one to three code points with 21 bits. Every access computes them.
    ///
    /// A word gives its trigrams, or itself if it is shorter. Unspaced text gives bigrams, and its
    /// Han characters and symbols. Tokens reveal the text, so they must be hashed with a key before
    /// they are stored.
    package var tokens: Set<UInt64> {
        var tokens = Set<UInt64>(minimumCapacity: min(length, 256))
        var window: UInt64 = 0
        var wordLength = 0
        for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
            let value = UInt64(scalar.value)
            switch CharacterClass(scalar) {
            case .word:
                window = (window << 21 | value) & (1 << 63 - 1)
                wordLength += 1
                if wordLength >= 3 { tokens.insert(window) }
            case .unspaced:
                if window != 0 { tokens.insert(window << 21 | value) }
                if CharacterClass.isIdeographic(scalar) { tokens.insert(value) }
                window = value
            case .space, .separator:
                // Word marks are white space, so this case also separates the other two classes.
                if wordLength == 1 || wordLength == 2 { tokens.insert(window) }
                (window, wordLength) = (0, 0)
            }
        }
        return tokens
    }

    mutating func append(folding text: String) {
        Normalization.fold(text) { append($0) }
    }

    /// Appends the mark after the last word, if the text ends with a word character.
    mutating func endWord() {
        if previous == .word { bytes.append(Self.wordMark) }
        previous = .separator
    }

    @inline(__always)
    private mutating func append(_ scalar: Unicode.Scalar) {
        let current = CharacterClass(scalar)
        if current == .space && previous == .space { return }
        if (current == .word) != (previous == .word) { bytes.append(Self.wordMark) }
        if current == .space {
            bytes.append(UInt8(ascii: " "))
        } else if scalar.isASCII {
            bytes.append(UInt8(truncatingIfNeeded: scalar.value))
        } else {
            UTF8.encode(scalar) { bytes.append($0) }
        }
        previous = current
        length += 1
    }
}
