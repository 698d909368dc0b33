/// The articles, conjunctions and prepositions that Arabic and Hebrew attach to the next word.
enum Proclitics {
    private static let articles = ["ال", "ה"].map { Array($0.unicodeScalars) }
    private static let definite =
        combinations(["", "و", "ف"], ["ال", "بال", "كال", "لل"])
        + combinations(["", "ו"], ["", "ש", "כש"], ["ה", "מה"])
    private static let all =
        definite + combinations(["", "و", "ف"], ["", "ب", "ك", "ل"])
        + combinations(["", "ו"], ["", "ש", "כש"], ["", "ב", "כ", "ל", "מ"])

    private static func combinations(_ slots: [String]...) -> [[UInt8]] {
        slots.reduce([[]]) { starts, slot in
            starts.flatMap { start in slot.map { start + $0.utf8 } }
        }
        .filter { !$0.isEmpty }
    }

    /// Returns whether the letters `prefix` can be attached to a word of `length` letters.
    ///
    /// A word of two letters needs the article, because one more letter usually forms another word.
    static func contains(_ prefix: ArraySlice<UInt8>, beforeLetters length: Int) -> Bool {
        guard length >= 2, let first = prefix.first, first >= 0x80 else { return false }
        return (length == 2 ? definite : all).contains { $0[...] == prefix }
    }

    /// Returns `word` without its article, or nil if it has none or fewer than three letters remain.
    static func removingArticle(from word: [Unicode.Scalar]) -> [Unicode.Scalar]? {
        articles.first { word.starts(with: $0) && word.count >= $0.count + 3 }
            .map { Array(word.dropFirst($0.count)) }
    }

    /// Returns whether a letter can be the last one of an article.
    static func endsArticle(_ value: UInt64) -> Bool {
        value == ("ل" as Unicode.Scalar).value || value == ("ה" as Unicode.Scalar).value
    }
}
