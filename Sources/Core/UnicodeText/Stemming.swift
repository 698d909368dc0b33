import CStemmer

/// The removal of word endings with the Snowball stemmers. The index contains no stems.
package enum Stemming {
    /// The names of the languages that have a stemmer, such as `english`.
    package static let languages: [String] = (0..<Int32.max).lazy.map(WStemmer_language)
        .prefix { $0 != nil }.compactMap { $0.map { String(cString: $0) } }

    /// Returns the stem of a folded word. An unknown language leaves the word unchanged.
    static func stem(of word: [UInt8], language: String) -> [UInt8] {
        var stem = word + repeatElement(0, count: 8)
        let length = WStemmer_stem(language, &stem, Int32(word.count), Int32(stem.count))
        stem.removeLast(stem.count - Int(length))
        // Folding has turned the ending "ée" into "ee", of which the stemmer removes only half.
        if language == "french", stem.last == UInt8(ascii: "e") { stem.removeLast() }
        return stem
    }
}

/// The stem of a search term in one language.
struct Stem {
    /// Frequent words that identify the default languages that share the Latin alphabet.
    private static let commonWords = [
        "english": "the and is are of to for with that this it not you we have from",
        "german": "der das dem ein eine einen einem einer und ist sind nicht ich wir sie fur von "
            + "zu zum zur auf bei im auch noch bitte wird wurde habe haben kein keine mein meine",
        "french": "le la les un une du et est sont pas je tu il elle nous vous ils que qui dans "
            + "avec sur au ce cette",
    ].mapValues { $0.split(separator: " ").map { MessageText(folded: $0.unicodeScalars).bytes } }

    /// The English endings that preserve the meaning of a word. The stemmer also removes others,
    /// and would equate "important" with "import".
    private static let englishEndings =
        [[]]
        + "s e es ed ing ings y ies ied ying ion ions ation ations ment ments".utf8
        .split(separator: UInt8(ascii: " ")).map { ArraySlice($0) }

    /// The letters with which all forms of the term start.
    let root: [Unicode.Scalar]
    /// The number of letters that the term and its stem have in common.
    let length: Int
    private let term: [UInt8]
    private let bytes: [UInt8]
    private let language: String
    private let mainLanguage: String
    /// Whether a word of another language is unlikely to have this stem by chance.
    private let isDistinctive: Bool

    /// Returns nil if fewer than three letters of `word` remain.
    init?(of word: [Unicode.Scalar], language: String, mainLanguage: String, isASCIIQuery: Bool) {
        let term = word.flatMap(\.utf8)
        bytes = Stemming.stem(of: term, language: language)
        let letters = String(decoding: bytes, as: UTF8.self).unicodeScalars
        length = zip(word, letters).prefix { $0 == $1 }.count
        // English endings replace a final e or y: "make" and "making", "policy" and "policies".
        let losesVowel =
            language == "english" && length > 3 && ["e", "i"].contains(word[length - 1])
        root = Array(word.prefix(losesVowel ? length - 1 : length))
        // A root that is the whole word would find nothing new.
        guard length >= 3, root.count < word.count else { return nil }
        self.term = term
        self.language = language
        self.mainLanguage = mainLanguage
        isDistinctive =
            !isASCIIQuery || length >= 5 && Stemming.stem(of: term, language: mainLanguage) == term
    }

    /// Returns whether `word` is another form of the term.
    func isStem(of word: [UInt8]) -> Bool {
        guard word == bytes || Stemming.stem(of: word, language: language) == bytes else {
            return false
        }
        return language != "english"
            || Self.bases(of: word).contains(where: Self.bases(of: term).contains)
    }

    /// Returns what can remain of an English word without an ending and a doubled consonant.
    private static func bases(of word: [UInt8]) -> [ArraySlice<UInt8>] {
        englishEndings.filter { word.suffix($0.count) == $0 }.map { ending in
            let base = word.dropLast(ending.count)
            return base.last == base.dropLast().last ? base.dropLast() : base
        }
    }

    /// Returns whether `text` may be in the stem's language. Without this test, the French stemmer
    /// would equate the English words "date" and "data". Adds the bytes searched to `cost`.
    func applies(to text: MessageText, cost: inout Int) -> Bool {
        func hasCommonWord(of language: String) -> Bool? {
            guard let words = Self.commonWords[language] else { return nil }
            cost += text.bytes.count
            return words.contains { text.bytes.offset(of: $0) != nil }
        }
        return language == mainLanguage || hasCommonWord(of: language) != false
            || isDistinctive && hasCommonWord(of: mainLanguage) != true
    }
}
