/// An inverted index of a long message body. It is built in linear time, and finds a name as
/// `Glob(name:)` does, at a cost that does not depend on the length of the body.
///
/// A token is the 64-bit hash of a word, or of one character that is not part of a word.
package struct NameIndex: Sendable {
    /// The number of token comparisons after which a search ends. A body of at most this many bytes
    /// needs no index.
    static let workMax = 2_048

    private let tokens: [UInt64]
    /// For each position, the next position with the same token, or -1.
    private var next: [Int32]
    private var occurrences: [UInt64: (first: Int32, count: Int32)] = [:]

    /// Indexes the body of an event.
    package init(_ text: String) {
        tokens = Self.tokens(of: text)
        next = [Int32](repeating: -1, count: tokens.count)
        for position in tokens.indices.reversed() {
            let later = occurrences[tokens[position]] ?? (first: -1, count: 0)
            next[position] = later.first
            occurrences[tokens[position]] = (Int32(position), later.count + 1)
        }
    }

    /// The approximate memory size in bytes.
    var cost: Int { 20 * tokens.count + 32 * occurrences.count }

    /// Returns whether the text contains `name` at word boundaries, ignoring case.
    ///
    /// The search visits the occurrences of the name's rarest token. It misses a name only if
    /// those that precede the name use up `workMax`.
    package func contains(_ name: String) -> Bool {
        let wanted = Self.tokens(of: name)
        let found = wanted.map { occurrences[$0] ?? (first: -1, count: 0) }
        guard let rarest = found.indices.min(by: { found[$0].count < found[$1].count }) else {
            return false
        }
        var (position, work) = (Int(found[rarest].first), 0)
        while position >= 0, work < Self.workMax {
            let candidate = position >= rarest ? tokens[(position - rarest)...] : []
            if candidate.starts(with: wanted) { return true }
            work += wanted.count
            position = Int(next[position])
        }
        return false
    }

    private static func tokens(of text: String) -> [UInt64] {
        var tokens: [UInt64] = []
        var previousIsWord = false
        for scalar in text.unicodeScalars {
            let isWord =
                scalar.isASCII ? isWordCharacter(UInt8(scalar.value)) : continuesWord(scalar)
            let prefix = isWord && previousIsWord ? tokens.removeLast() : 0
            tokens.append(WordFilter.mixed(prefix, UInt64(caseFolded(scalar).value)))
            previousIsWord = isWord
        }
        return tokens
    }
}
