/// A text that is prepared for searching with a ``SearchQuery``.
package struct SearchText: Sendable, Equatable {
    /// The UTF-8 bytes of the text's ``Normalization/folded(_:)`` form.
    package let bytes: [UInt8]

    /// Folds the first 1,024 code points of each field. No term matches across two fields.
    package init(_ fields: String?...) {
        let folded = fields.compactMap { field in
            field.map { Normalization.folded(String($0.unicodeScalars.prefix(1_024))).utf8 }
        }
        bytes = Array(folded.joined(separator: [0xFF]))
    }
}

/// The terms that a user typed into a search field.
///
/// White space and punctuation separate terms, and so does a change between a script that is
/// written without spaces and any other script. Double quotes make a phrase one term. A text
/// matches if it contains all terms, in any order. A term may be a part of a word, because clients
/// search directories while the user is typing.
package struct SearchQuery: Sendable {
    private let terms: [[UInt8]]
    /// The whole query in the form of ``SearchText/bytes``, with single spaces between its words.
    package let phrase: [UInt8]

    /// Parses the first 255 code points of `text`, and keeps the first 16 terms.
    package init(_ text: String) {
        let query = FoldedQuery(text)
        var terms = query.sections.flatMap {
            $0.isQuoted ? [Array(String($0.text).utf8)] : Self.words(in: $0.text)
        }
        terms.removeAll(where: \.isEmpty)
        let parts = query.text.split(whereSeparator: \.properties.isWhitespace).map {
            Array(String($0).utf8)
        }
        // A name can consist of punctuation.
        self.terms = Array((terms.isEmpty ? parts : terms).prefix(FoldedQuery.termLimit))
        phrase = Array(parts.joined(separator: [UInt8(ascii: " ")]))
    }

    /// Whether the query has no terms. An empty query matches every text.
    package var isEmpty: Bool { terms.isEmpty }

    /// Returns whether `text` contains all terms.
    package func matches(_ text: SearchText) -> Bool {
        terms.allSatisfy { text.bytes.offset(of: $0) != nil }
    }

    /// Returns whether each term first occurs in `text` at the start of a field, or after an ASCII
    /// character that is not a letter or digit. Such a match ranks higher.
    package func matchesWordStarts(_ text: SearchText) -> Bool {
        terms.allSatisfy { term in
            guard let offset = text.bytes.offset(of: term) else { return false }
            switch offset == 0 ? 0xFF : text.bytes[offset - 1] {
            case 0x30...0x39, 0x61...0x7A, 0x80...0xFE: return false
            default: return true
            }
        }
    }

    private static func words(in text: Substring.UnicodeScalarView) -> [[UInt8]] {
        var words: [[UInt8]] = [[]]
        var wasUnspaced = false
        for scalar in text {
            if isSeparator(scalar) {
                words.append([])
                continue
            }
            let isUnspaced = CharacterClass.isInUnspacedScript(scalar)
            if isUnspaced != wasUnspaced { words.append([]) }
            wasUnspaced = isUnspaced
            words[words.count - 1] += scalar.utf8
        }
        return words
    }

    private static func isSeparator(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .connectorPunctuation, .dashPunctuation, .openPunctuation, .closePunctuation,
            .initialPunctuation, .finalPunctuation, .otherPunctuation:
            // An asterisk matches only itself, so that it is not mistaken for a wildcard.
            scalar != "*"
        default: scalar.properties.isWhitespace
        }
    }
}
