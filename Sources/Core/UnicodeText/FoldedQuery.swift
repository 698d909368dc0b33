import CICU

/// The folded text of a query, with the limits and the rules that all searches share.
struct FoldedQuery {
    typealias Section = (text: [Unicode.Scalar], isQuoted: Bool)

    /// The maximum number of terms. A query ignores further terms.
    static let termLimit = 16

    /// The first 255 code points of the query, not folded.
    let text: String
    /// The folded sections of the query as it was typed, and of its second spelling if it has one.
    ///
    /// Double quotes delimit the sections. The text after a quote without a partner is not quoted.
    let spellings: [[Section]]

    init(_ query: String) {
        text = String(query.unicodeScalars.prefix(255))
        spellings = [text, Normalization.secondSpelling(of: text)].compactMap { text in
            guard let text else { return nil }
            let parts = text.unicodeScalars.split(omittingEmptySubsequences: false) {
                Normalization.folded(String($0)) == "\""
            }
            return parts.enumerated().map { number, part in
                let isQuoted = number % 2 == 1 && number + 1 < parts.count
                let spaced = isQuoted ? String(part) : Self.separatingKeywords(in: String(part))
                return (Array(Normalization.folded(spaced).unicodeScalars), isQuoted)
            }
        }
    }

    /// Inserts spaces between the words of scripts that have none.
    ///
    /// ICU's dictionaries need text that is not folded. They divide unknown words and names into
    /// single letters, so a single letter stays with its neighbour.
    private static func separatingKeywords(in text: String) -> String {
        guard text.unicodeScalars.contains(where: { CharacterClass($0).isUnspaced }) else {
            return text
        }
        let units = Array(Normalization.nfkc(text).utf16)
        var ends = [Int32](repeating: 0, count: units.count)
        let count = WICU_word_ends(units, Int32(units.count), &ends)
        precondition(count >= 0, "ICU cannot divide text into words. Reinstall the ICU library.")
        var result = ""
        var precedingLetters = 0
        for (start, end) in zip([0] + ends, ends.prefix(Int(count))) {
            let word = String(decoding: units[Int(start)..<Int(end)], as: UTF16.self)
            let letters = word.unicodeScalars.count {
                CharacterClass($0).isUnspaced && $0.properties.generalCategory == .otherLetter
            }
            result += letters >= 2 && precedingLetters >= 2 ? " " + word : word
            precedingLetters = letters == 0 ? 0 : precedingLetters + letters
        }
        return result
    }
}
