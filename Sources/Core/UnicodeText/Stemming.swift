import CStemmer

/// The removal of word endings with the Snowball stemmers. Only queries are stemmed.
package enum Stemming {
    /// The names of the languages that have a stemmer, such as `english`.
    package static let languages: [String] = (0..<Int32.max).lazy.map(WStemmer_language)
        .prefix { $0 != nil }.compactMap { $0.map { String(cString: $0) } }

    /// Returns the shortest prefix of three or more code points that `word` has in common with one
    /// of its stems, or `word` if there is none. Unknown languages have no effect.
    static func root(of word: [Unicode.Scalar], languages: [String]) -> ArraySlice<Unicode.Scalar> {
        let bytes = word.flatMap(\.utf8)
        let lengths = languages.map { language in
            let common = Int(WStemmer_common_prefix(language, bytes, Int32(bytes.count)))
            // The common bytes can end inside a code point, which then does not count.
            return word.count - bytes[common...].count { !UTF8.isContinuation($0) }
                - (common < bytes.count && UTF8.isContinuation(bytes[common]) ? 1 : 0)
        }
        return word.prefix(lengths.filter { $0 >= 3 }.min() ?? word.count)
    }
}
