/// The folded text of a query, with the limits and the quoting rule that all searches share.
struct FoldedQuery {
    /// The maximum number of terms. A query ignores further terms.
    static let termLimit = 16

    /// The folded form of the query's first 255 code points.
    let text: String.UnicodeScalarView

    init(_ text: String) {
        self.text = Normalization.folded(String(text.unicodeScalars.prefix(255))).unicodeScalars
    }

    /// The parts between double quotes. The part after a quote without a partner is not quoted.
    var sections: [(text: Substring.UnicodeScalarView, isQuoted: Bool)] {
        let parts = text.split(separator: "\"", omittingEmptySubsequences: false)
        return parts.enumerated().map { ($1, $0 % 2 == 1 && $0 + 1 < parts.count) }
    }
}
