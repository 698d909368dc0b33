/// The terms of a message search.
///
/// A message matches if it matches all terms. Unlike a ``SearchQuery``, a message query respects
/// word boundaries, removes word endings, and can use an index.
///
/// The following rules define a match. `Tests/Support/harness/search_oracle.py` implements them
/// independently. A character is a code point of the folded text.
///
/// **Folding** applies to the query and to each field:
/// 1. NFKC_Casefold is applied.
/// 2. Single characters below U+20000 are replaced once, and converted to lower case. `Latin-ASCII`
///    applies to the Latin script, dashes and quotation marks, `NFD` to Greek, Arabic and
///    Devanagari letters, `Hant-Hans` to Han, and `Katakana-Hiragana` to katakana. Decimal digits
///    become ASCII. ``Normalization`` lists the further characters that writers use for each other.
/// 3. The tatweel, the nukta, and the nonspacing marks of the scripts Inherited, Cyrillic, Arabic,
///    Hebrew and Syriac are removed. The voicing marks of kana remain.
/// 4. Each run of white space becomes one space.
///
/// A **second spelling** is derived before folding. It writes ä, ö, ø, ü and å as ae, oe, oe, ue
/// and aa, and omits each hyphen between two letters, or between a letter and a digit. A message
/// matches if it matches either spelling of the query.
///
/// A **word** is a maximal run of letters or of digits (see `CharacterClass`). The text between two
/// double quotes is a phrase. Other text is divided into **terms**:
/// 1. A space is inserted at each of ICU's word boundaries that has two or more unspaced letters on
///    each side.
/// 2. The folded text is divided at spaces and around unspaced runs. A single unspaced character
///    stays with a preceding digit.
/// 3. Punctuation is removed from both ends. `.-/_#$` remain at the start unless they end in two
///    dots, and `+#%_` remain at the end.
///
/// A term **matches** exactly if a field contains it and neither end divides a word. A term that
/// starts like `1.2` does not match after a digit and a dot, unless it is a phrase. A phrase
/// matches only exactly. Other terms also match in these cases:
/// - A term that ends in three letters, or has seven or more hexadecimal digits and nothing else,
///   matches if its last word continues.
/// - A word or stem of five or more letters matches inside a compound, after at least three
///   letters.
/// - An Arabic or Hebrew word or stem matches after its `Proclitics`.
/// - A word matches its other forms. These start with the root, which is the common prefix of the
///   term and its Snowball stem and has three or more letters. They equal the stem or have the same
///   stem. English forms may differ only in inflection and in -ion, -ation and -ment.
///
/// Unless it is the first **language**, English, German or French applies only to these messages:
/// - The message contains a common word of that language.
/// - The message contains no common word of the first language, and the query is not ASCII.
/// - The message contains no common word of the first language, the root has five or more letters,
///   and the first language's stemmer leaves the term unchanged.
///
/// A term earns 3 points for an exact match, 1 inside a compound, and otherwise 2. The **rank** is
/// the mean of the points plus `1 / (1 + n)`, where `n` is the number of characters in the fields.
///
/// - SeeAlso: `Specs/Reference/MatrixBehaviour.md`, "Matching rules".
package struct MessageQuery: Sendable {
    /// The number of code points at the start of each field that can be highlighted.
    package static let highlightedMax = 4_096

    /// The terms of each spelling of the query. One spelling must match.
    private let spellings: [[MessageTerm]]

    /// The index tokens of each spelling, in ascending order. Every matching text has all tokens of
    /// at least one spelling.
    ///
    /// A spelling can have no tokens, for example a single kana.
    package let tokens: [[UInt64]]

    /// Parses the first 255 code points of `text`, and keeps the first 16 terms.
    ///
    /// - Parameter languages: The names of the stemmers to apply, from ``Stemming/languages``.
    package init(_ text: String, languages: [String]) {
        let query = FoldedQuery(text)
        let isASCII = query.text.unicodeScalars.allSatisfy(\.isASCII)
        func stems(of word: [Unicode.Scalar]) -> [Stem] {
            languages.compactMap {
                Stem(of: word, language: $0, mainLanguage: languages[0], isASCIIQuery: isASCII)
            }
        }
        spellings = query.spellings.compactMap { sections in
            var terms: [MessageTerm] = []
            for (text, isQuoted) in sections {
                let parts = isQuoted ? Self.phrase(in: text) : Self.terms(in: text)
                terms += parts.prefix(FoldedQuery.termLimit - terms.count).map {
                    isQuoted ? MessageTerm(phrase: $0) : MessageTerm($0, stems: stems)
                }
            }
            return terms.isEmpty ? nil : terms
        }
        tokens = spellings.map { Set($0.flatMap(\.tokens)).sorted() }
    }

    /// Whether the query has no terms. An empty query matches no text.
    package var isEmpty: Bool { spellings.isEmpty }

    /// Compares `text` with all terms, in time that is linear in the length of `text`.
    ///
    /// - Returns: The rank from 1 to 4, or nil if the text does not match, and the cost in
    ///   equivalent bytes of text. Whole words and short texts rank higher. The rank depends on no
    ///   other message, so it reveals nothing about hidden history.
    package func match(_ text: MessageText) -> (score: Double?, cost: Int) {
        var cost = 0
        let scores = spellings.compactMap { terms -> Double? in
            var sum = 0
            for term in terms {
                var points = 0
                term.forEachMatch(in: text, cost: &cost) {
                    points = $0.points
                    return points == 1
                }
                guard points > 0 else { return nil }
                sum += points
            }
            return Double(sum) / Double(terms.count) + 1 / Double(1 + text.length)
        }
        return (scores.max(), cost)
    }

    /// Returns up to 32 distinct words and substrings that match a term, as `fields` spell them.
    ///
    /// Only the start of each field is considered (``highlightedMax``). This function is much slower
    /// than ``match(_:)``, because it folds each character separately to know its origin.
    package func highlights(in fields: [String]) -> [String] {
        var highlights: [String] = []
        for field in fields {
            let characters = String(field.unicodeScalars.prefix(Self.highlightedMax)).map(
                String.init
            )
            let respelled = characters.indices.map { index in
                Normalization.secondSpelling(
                    of: characters[index],
                    after: characters[..<index].last?.unicodeScalars.last,
                    before: characters[(index + 1)...].first?.unicodeScalars.first
                ) ?? characters[index]
            }
            var text = MessageText(fields: [])
            // For each byte of the text, the index of the character from which it comes.
            var origins: [Int] = []
            for spelling in respelled == characters ? [characters] : [characters, respelled] {
                for (index, character) in spelling.enumerated() {
                    text.append(folding: character)
                    if index == spelling.count - 1 { text.endField() }
                    origins += repeatElement(index, count: text.bytes.count - origins.count)
                }
            }
            var covered = [Bool](repeating: false, count: characters.count)
            var cost = 0
            for term in spellings.joined() where highlights.count < 32 {
                term.forEachMatch(in: text, cost: &cost) { match in
                    let source =
                        origins[match.range.lowerBound]...origins[match.range.upperBound - 1]
                    guard !covered[source].contains(true) else { return true }
                    for index in source { covered[index] = true }
                    let highlight = characters[source].joined()
                    if !highlights.contains(highlight) { highlights.append(highlight) }
                    return highlights.count < 32
                }
            }
        }
        return highlights
    }

    /// Returns `text` without white space at its ends, unless nothing remains.
    private static func phrase(in text: [Unicode.Scalar]) -> [[Unicode.Scalar]] {
        let parts = text.split { CharacterClass($0) == .space }
        return parts.isEmpty ? [] : [Array(parts.joined(separator: [" "]))]
    }

    /// Divides `text` at white space and around unspaced runs.
    private static func terms(in text: [Unicode.Scalar]) -> [[Unicode.Scalar]] {
        let classes = text.map { CharacterClass($0) } + [.space]
        var runs: [[Unicode.Scalar]] = []
        for (index, current) in classes.enumerated() where current != .space {
            let previous = index == 0 ? .space : classes[index - 1]
            // A unit belongs to its number, as in 3月4日.
            let isUnit = previous == .digit && !classes[index + 1].isUnspaced
            if previous == .space || current.isUnspaced != previous.isUnspaced && !isUnit {
                runs.append([])
            }
            runs[runs.count - 1].append(text[index])
        }
        return runs.compactMap(trimmed)
    }

    /// Removes the punctuation of a sentence from the ends of a term, but not that of `--force`,
    /// `.NET` or `C++`. Returns nil if the term has only punctuation.
    private static func trimmed(_ run: [Unicode.Scalar]) -> [Unicode.Scalar]? {
        guard let first = run.firstIndex(where: { CharacterClass($0) != .separator }),
            let last = run.lastIndex(where: { CharacterClass($0) != .separator })
        else { return nil }
        let leading = run[..<first].reversed().prefix { ".-/_#$".unicodeScalars.contains($0) }
        let trailing = run[(last + 1)...].prefix { "+#%_".unicodeScalars.contains($0) }
        let start = leading.starts(with: [".", "."]) ? first : first - leading.count
        return Array(run[start...(last + trailing.count)])
    }
}
