/// The terms of a message search.
///
/// A message matches if it matches all terms. Unlike a ``SearchQuery``, a message query respects
/// word boundaries, removes word endings, and can use an index.
///
/// - SeeAlso: `Specs/Reference/Search.md`, which defines the rules.
package struct MessageQuery: Sendable {
    /// The number of code points at the start of each field that can be highlighted.
    package static let highlightedMax = 4_096

    private let terms: [Term]

    /// Index tokens in ascending order, all of which are among the tokens of every matching text.
    ///
    /// A query with terms can have no tokens, for example a single kana.
    package let tokens: [UInt64]

    /// Parses the first 255 code points of `text`, and keeps the first 16 terms.
    ///
    /// - Parameter languages: The names of the stemmers to apply, from ``Stemming/languages``.
    package init(_ text: String, languages: [String]) {
        var terms: [Term] = []
        for (text, isQuoted) in FoldedQuery(text).sections {
            let parts = isQuoted ? Self.phrase(in: text) : Self.runs(in: text)
            terms += parts.prefix(FoldedQuery.termLimit - terms.count).map {
                isQuoted || CharacterClass($0[0]) == .unspaced
                    ? Term(literal: $0) : Term(word: $0, languages: languages)
            }
        }
        self.terms = terms
        tokens = Set(terms.flatMap(\.tokens)).sorted()
    }

    /// Whether the query has no terms. An empty query matches no text.
    package var isEmpty: Bool { terms.isEmpty }

    /// Returns whether `text` matches all terms, in time that is linear in the length of `text`.
    package func matches(_ text: MessageText) -> Bool {
        !isEmpty && terms.allSatisfy { $0.patterns.contains { text.bytes.offset(of: $0) != nil } }
    }

    /// Returns the rank of a matching text, from 1 to 4. Whole words and short texts rank higher.
    ///
    /// The rank depends on no other message, so it reveals nothing about hidden history.
    package func score(_ text: MessageText) -> Double {
        let points = terms.reduce(0) { sum, term in
            if text.bytes.offset(of: term.exact) != nil { return sum + 3 }
            return sum + (text.bytes.offset(of: term.patterns[0]) != nil ? 2 : 1)
        }
        return Double(points) / Double(max(terms.count, 1)) + 1 / Double(1 + text.length)
    }

    /// Returns up to 32 distinct words and substrings that match a term, as `fields` spell them.
    ///
    /// Only the start of each field is considered (``highlightedMax``). This function is much slower
    /// than ``matches(_:)``, because it folds each character separately to know its origin.
    package func highlights(in fields: [String]) -> [String] {
        var highlights: [String] = []
        for field in fields {
            let characters = String(field.unicodeScalars.prefix(Self.highlightedMax)).map(
                String.init
            )
            var text = MessageText(fields: [])
            // For each byte of the text, the index of the character from which it comes.
            var origins: [Int] = []
            for (index, character) in characters.enumerated() {
                text.append(folding: character)
                origins += repeatElement(index, count: text.bytes.count - origins.count)
            }
            text.endWord()
            var seen = Set<Range<Int>>()
            for range in terms.flatMap({ $0.ranges(in: text) }) where seen.insert(range).inserted {
                let source = origins[range.lowerBound]...origins[range.upperBound - 1]
                let highlight = characters[source].joined()
                if !highlights.contains(highlight) { highlights.append(highlight) }
                if highlights.count == 32 { return highlights }
            }
        }
        return highlights
    }

    /// Returns `text` without white space at its ends, unless nothing remains.
    private static func phrase(in text: Substring.UnicodeScalarView) -> [[Unicode.Scalar]] {
        let parts = text.split { CharacterClass($0) == .space }
        return parts.isEmpty ? [] : [Array(parts.joined(separator: [" "]))]
    }

    /// Returns the words and the unspaced runs of `text`.
    private static func runs(in text: Substring.UnicodeScalarView) -> [[Unicode.Scalar]] {
        var runs: [[Unicode.Scalar]] = []
        var previous = CharacterClass.separator
        for scalar in text {
            let current = CharacterClass(scalar)
            if current == .word || current == .unspaced {
                if current != previous { runs.append([]) }
                runs[runs.count - 1].append(scalar)
            }
            previous = current
        }
        return runs
    }
}

/// One term of a query, as byte strings to find in ``MessageText/bytes``.
private struct Term {
    /// The whole term, with the marks around its words.
    let exact: [UInt8]
    /// The alternatives that make a text match. For a word, the first one is the start of a word.
    let patterns: [[UInt8]]
    let tokens: Set<UInt64>
    private let isWord: Bool

    /// Creates a term for a phrase or an unspaced run.
    init(literal: [Unicode.Scalar]) {
        let text = MessageText(folded: literal)
        (exact, patterns, tokens, isWord) = (text.bytes, [text.bytes], text.tokens, false)
    }

    init(word: [Unicode.Scalar], languages: [String]) {
        guard word.count >= 3 else {
            self.init(literal: word)
            return
        }
        self.init(word: word, root: Stemming.root(of: word, languages: languages))
    }

    private init(word: [Unicode.Scalar], root: ArraySlice<Unicode.Scalar>) {
        let text = MessageText(folded: root)
        let inside = (root.count >= 5 ? root : word[...]).flatMap(\.utf8)
        exact = MessageText(folded: word).bytes
        patterns = [Array(text.bytes.dropLast())] + (word.count >= 5 ? [inside] : [])
        tokens = text.tokens
        isWord = true
    }

    /// Returns the byte ranges to highlight. No range starts or ends with a word mark.
    func ranges(in text: MessageText) -> [Range<Int>] {
        let (bytes, mark) = (text.bytes, MessageText.wordMark)
        var ranges: [Range<Int>] = []
        for pattern in patterns {
            var end = 0
            while let offset = bytes.offset(of: pattern, from: end) {
                var start = pattern.first == mark ? offset + 1 : offset
                end = offset + pattern.count - (pattern.last == mark ? 1 : 0)
                while isWord && bytes[start - 1] != mark { start -= 1 }
                while isWord && bytes[end] != mark { end += 1 }
                ranges.append(start..<end)
            }
        }
        return ranges
    }
}
