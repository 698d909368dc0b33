/// A text that is prepared for searching with a ``SearchQuery``.
package struct SearchText: Sendable, Equatable {
    /// The UTF-8 bytes of the text's ``Normalization/folded(_:)`` form.
    package let bytes: [UInt8]
    /// The same bytes, followed by the second spellings of the fields.
    fileprivate let spellings: [UInt8]

    /// Folds the first 1,024 code points of each field. No term matches across two fields.
    package init(_ fields: String?...) {
        let texts = fields.compactMap { $0.map { String($0.unicodeScalars.prefix(1_024)) } }
        bytes = Array(texts.map { Normalization.folded($0).utf8 }.joined(separator: [0xFF]))
        spellings = texts.compactMap { Normalization.secondSpelling(of: $0) }
            .reduce(bytes) { $0 + [0xFF] + Normalization.folded($1).utf8 }
    }
}

/// The terms that a user typed into a search field.
///
/// White space and punctuation outside numbers separate terms, and so do the word boundaries of
/// scripts that are written without spaces. Double quotes make a phrase one term. A text matches
/// if it contains all terms, in any order. A term may be a part of a word, because clients search
/// directories while the user is typing.
package struct SearchQuery: Sendable {
    /// The terms of each spelling of the query. One spelling must match.
    private let spellings: [[[UInt8]]]
    /// The whole query in the form of ``SearchText/bytes``, with single spaces between its words.
    package let phrase: [UInt8]

    /// Parses the first 255 code points of `text`, and keeps the first 16 terms.
    package init(_ text: String) {
        let query = FoldedQuery(text)
        let parts = Normalization.folded(query.text).unicodeScalars
            .split { CharacterClass($0) == .space }.map { Array(String($0).utf8) }
        spellings = query.spellings.map { sections in
            var terms = sections.flatMap {
                $0.isQuoted ? [$0.text.flatMap(\.utf8)] : Self.words(in: $0.text)
            }
            terms.removeAll(where: \.isEmpty)
            // A name can consist of punctuation.
            return Array((terms.isEmpty ? parts : terms).prefix(FoldedQuery.termLimit))
        }
        phrase = Array(parts.joined(separator: [UInt8(ascii: " ")]))
    }

    /// Whether the query has no terms. An empty query matches every text.
    package var isEmpty: Bool { spellings[0].isEmpty }

    /// Returns whether `text` contains all terms.
    package func matches(_ text: SearchText) -> Bool {
        spellings.contains { $0.allSatisfy { text.spellings.offset(of: $0) != nil } }
    }

    /// Returns whether each term first occurs in `text` at the start of a field, or after an ASCII
    /// character that is not a letter or digit. Such a match ranks higher.
    package func matchesWordStarts(_ text: SearchText) -> Bool {
        func startsWord(_ term: [UInt8]) -> Bool {
            guard let offset = text.spellings.offset(of: term) else { return false }
            switch offset == 0 ? 0xFF : text.spellings[offset - 1] {
            case 0x30...0x39, 0x61...0x7A, 0x80...0xFE: return false
            default: return true
            }
        }
        return spellings.contains { $0.allSatisfy(startsWord) }
    }

    private static func words(in text: [Unicode.Scalar]) -> [[UInt8]] {
        var words: [[UInt8]] = [[]]
        var wasUnspaced = false
        let classes = [.space] + text.map { CharacterClass($0) } + [.space]
        for (index, scalar) in text.enumerated() {
            let isInNumber = classes[index] == .digit && classes[index + 2] == .digit
            if CharacterClass(scalar) == .space || isPunctuation(scalar) && !isInNumber {
                words.append([])
                continue
            }
            let isUnspaced = CharacterClass(scalar).isUnspaced
            if isUnspaced != wasUnspaced { words.append([]) }
            wasUnspaced = isUnspaced
            words[words.count - 1] += scalar.utf8
        }
        return words
    }

    private static func isPunctuation(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .connectorPunctuation, .dashPunctuation, .openPunctuation, .closePunctuation,
            .initialPunctuation, .finalPunctuation, .otherPunctuation:
            // An asterisk matches only itself, so that it is not mistaken for a wildcard.
            scalar != "*"
        default: false
        }
    }
}
