/// One term of a ``MessageQuery``, as byte strings to find in ``MessageText/bytes``.
struct MessageTerm {
    /// A place where a term matches, without word marks at its ends.
    struct Match {
        let range: Range<Int>
        /// 3 for the term itself, 2 for another form or a longer word, 1 for part of a compound.
        let points: Int
    }

    /// A byte string whose occurrences are the candidates for one rule.
    private struct Pattern {
        enum Rule {
            /// The pattern contains its word marks.
            case literal(points: Int)
            case wholeWord
            case wordStart
            case sameStem(Stem)
        }

        let bytes: [UInt8]
        /// The number of code points that decides where in a word the pattern may start.
        var length = 0
        let rule: Rule
    }

    /// The cost of examining or stemming the word around an occurrence, in bytes of text.
    private static let candidateCost = 32
    /// The number of words of a text that are compared with one stem.
    private static let stemmedWordsMax = 256
    /// The size of the longest ending that is passed to a stemmer.
    private static let endingBytesMax = 48
    /// The distance within which the start of a word is sought. All proclitics are shorter.
    private static let prefixBytesMax = 12

    private var patterns: [Pattern]
    /// Whether the term starts like an address or a version, which no further number may precede.
    private var isDottedNumber = false
    /// The tokens that every matching text has.
    private(set) var tokens: Set<UInt64>

    /// Creates a term that matches only itself.
    init(phrase: [Unicode.Scalar]) {
        let text = MessageText(folded: phrase)
        patterns = [Pattern(bytes: text.bytes, rule: .literal(points: 3))]
        tokens = text.tokens(isComplete: true)
    }

    /// Creates a term from text outside quotes. `stems` returns the stems of a word.
    init(_ term: [Unicode.Scalar], stems: ([Unicode.Scalar]) -> [Stem]) {
        self.init(phrase: term)
        let lastLetters = term.reversed().prefix { CharacterClass($0) == .letter }.count
        guard lastLetters == term.count else {
            isDottedNumber = term[0] != "." && term.first { CharacterClass($0) != .digit } == "."
            let isHash = term.count >= 7 && term.allSatisfy(\.properties.isASCIIHexDigit)
            guard lastLetters >= 3 || isHash else { return }
            patterns.append(Pattern(bytes: patterns[0].bytes.dropLast(), rule: .literal(points: 2)))
            tokens = MessageText(folded: term).tokens(isComplete: false)
            return
        }
        guard term.count >= 2 else { return }
        add(term, length: term.count, term.count == 2 ? .wholeWord : .wordStart)
        if let bare = Proclitics.removingArticle(from: term) {
            add(bare, length: bare.count, .wholeWord)
        }
        for stem in stems(term) { add(stem.root, length: stem.length, .sameStem(stem)) }
    }

    private mutating func add(_ letters: [Unicode.Scalar], length: Int, _ rule: Pattern.Rule) {
        patterns.append(Pattern(bytes: letters.flatMap(\.utf8), length: length, rule: rule))
        tokens.formIntersection(MessageText(folded: letters).tokens(isComplete: length == 2))
    }

    /// Visits the matches until `body` returns false. Matches with 3 points come first.
    ///
    /// - Parameter cost: A counter of the work, in equivalent bytes of text.
    func forEachMatch(in text: MessageText, cost: inout Int, _ body: (Match) -> Bool) {
        let (bytes, mark) = (text.bytes, MessageText.wordMark)
        for pattern in patterns {
            var end = 0
            var stemsLeft = Self.stemmedWordsMax
            var isInLanguage: Bool?
            while stemsLeft > 0, isInLanguage != false,
                let start = bytes.offset(of: pattern.bytes, from: end)
            {
                end = start + pattern.bytes.count
                if pattern.length > 0 || isDottedNumber { cost += Self.candidateCost }
                guard let points = points(for: pattern, after: bytes[..<start]) else { continue }
                switch pattern.rule {
                case .literal, .wordStart: break
                case .wholeWord: guard bytes[end] == mark else { continue }
                case .sameStem(let stem):
                    stemsLeft -= 1
                    guard let last = bytes[end...].prefix(Self.endingBytesMax).firstIndex(of: mark),
                        stem.isStem(of: Array(bytes[start..<last]))
                    else { continue }
                    isInLanguage = isInLanguage ?? stem.applies(to: text, cost: &cost)
                    guard isInLanguage == true else { continue }
                }
                var lower = bytes[start] == mark ? start + 1 : start
                while pattern.length > 0 && bytes[lower - 1] != mark { lower -= 1 }
                while points < 3 && bytes[end] != mark { end += 1 }
                let upper = bytes[end - 1] == mark ? end - 1 : end
                guard body(Match(range: lower..<upper, points: points)) else { return }
            }
        }
    }

    /// Returns the points of a match that follows `before`, or nil if no match can start there.
    private func points(for pattern: Pattern, after before: ArraySlice<UInt8>) -> Int? {
        let near = before.suffix(Self.prefixBytesMax)
        if case .literal(let points) = pattern.rule {
            guard isDottedNumber, near.last == UInt8(ascii: "."),
                near.dropLast().last == MessageText.wordMark, let previous = near.dropLast(2).last
            else { return points }
            return CharacterClass(Unicode.Scalar(previous)) == .digit ? nil : points
        }
        let prefix = near.lastIndex(of: MessageText.wordMark).map { near[($0 + 1)...] } ?? near
        if prefix.isEmpty || Proclitics.contains(prefix, beforeLetters: pattern.length) { return 2 }
        // The first part of a compound is a word too, so "border" is not a kind of "order".
        return pattern.length >= 5 && prefix.count { !UTF8.isContinuation($0) } >= 3 ? 1 : nil
    }
}
