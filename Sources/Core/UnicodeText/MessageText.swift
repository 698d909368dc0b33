import CICU

/// The searchable fields of a message, prepared for a ``MessageQuery`` and for the search index.
///
/// The text is folded, and has a mark before and after each word. A query marks its terms in the
/// same way. Every matching rule therefore starts with a search for bytes, which takes linear time.
///
/// - SeeAlso: `Specs/Reference/MatrixBehaviour.md#message-search`.
package struct MessageText: Sendable {
    /// The version of ``tokens``. An index that was built with another version must be discarded.
    ///
    /// The upper half is a number that must increase when folding, tokens or the searched fields
    /// change. The lower half is the version of ICU.
    package static let tokenizerVersion: UInt64 = 2 << 32 | UInt64(WICU_version())

    // A message cannot contain these two bytes, because all of its white space becomes U+0020.
    static let wordMark = UInt8(ascii: "\t")
    private static let fieldEnd = UInt8(ascii: "\n")

    /// The marked text in UTF-8.
    private(set) var bytes: [UInt8] = []
    /// The number of folded code points, without marks and second spellings.
    package private(set) var length = 0
    private var previous = CharacterClass.separator

    /// Folds `fields` and their second spellings in full. No term matches across two fields.
    package init(fields: [String]) {
        bytes.reserveCapacity(fields.reduce(0) { $0 + $1.utf8.count * 3 / 2 + 8 })
        for field in fields {
            append(folding: field)
            endField()
            guard let second = Normalization.secondSpelling(of: field) else { continue }
            let counted = length
            append(folding: second)
            endField()
            length = counted
        }
    }

    /// Marks the words of a text that is already folded.
    init(folded scalars: some Sequence<Unicode.Scalar>) {
        for scalar in scalars { append(scalar) }
        if previous.isWord { bytes.append(Self.wordMark) }
    }

    /// The index tokens, each of one to three code points with 21 bits. Every access computes them.
    ///
    /// A word gives its trigrams, or itself if it is shorter. Unspaced text gives bigrams, and its
    /// Han characters and symbols. Tokens reveal the text, so they must be hashed with a key before
    /// they are stored.
    package var tokens: Set<UInt64> { tokens(isComplete: true) }

    /// Returns the tokens. Unless `isComplete`, only those that remain if the last word continues.
    func tokens(isComplete: Bool) -> Set<UInt64> {
        var tokens = Set<UInt64>(minimumCapacity: min(length, 256))
        var window: UInt64 = 0
        var wordLength = 0
        for scalar in String(decoding: bytes.dropLast(isComplete ? 0 : 1), as: UTF8.self)
            .unicodeScalars
        {
            let value = UInt64(scalar.value)
            let current = CharacterClass(scalar)
            switch current {
            case .letter, .digit:
                window = (window << 21 | value) & (1 << 63 - 1)
                wordLength += 1
                if wordLength >= 3 { tokens.insert(window) }
            case .syllabic, .ideograph:
                if window != 0 { tokens.insert(window << 21 | value) }
                if current == .ideograph { tokens.insert(value) }
                window = value
            case .space, .separator:
                // Word marks are white space, so this case also separates the other classes.
                if wordLength == 1 || wordLength == 2 { tokens.insert(window) }
                if Proclitics.endsArticle(window >> 42) { tokens.insert(window & (1 << 42 - 1)) }
                (window, wordLength) = (0, 0)
            }
        }
        return tokens
    }

    mutating func append(folding text: String) {
        Normalization.fold(text) { append($0) }
    }

    mutating func endField() {
        if previous.isWord { bytes.append(Self.wordMark) }
        bytes.append(Self.fieldEnd)
        previous = .separator
    }

    @inline(__always)
    private mutating func append(_ scalar: Unicode.Scalar) {
        let current = CharacterClass(scalar)
        if current == .space && previous == .space { return }
        if current != previous {
            if previous.isWord { bytes.append(Self.wordMark) }
            if current.isWord { bytes.append(Self.wordMark) }
        }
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
