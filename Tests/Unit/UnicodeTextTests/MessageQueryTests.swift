import Primitives
import Testing
import UnicodeText

private func query(_ text: String) -> MessageQuery {
    MessageQuery(text, languages: ["english", "german", "french", "russian"])
}

extension MessageQuery {
    fileprivate func matches(_ text: MessageText) -> Bool { match(text).score != nil }
}

private func finds(_ term: String, in fields: String...) -> Bool {
    query(term).matches(MessageText(fields: fields))
}

@Suite struct MessageQueryTests {
    @Test(
        "A query finds its message, has tokens of that message, and highlights the original spelling",
        arguments: [
            ("数据库", "明天下午三点开会讨论数据库迁移", ["数据库"]),
            ("开会", "明天下午三点开会讨论数据库迁移", ["开会"]),
            ("错误", "資料庫錯誤", ["錯誤"]),
            ("鈴虫", "バッタと鈴虫", ["鈴虫"]),
            ("번역", "번역을 부탁해", ["번역"]),
            ("gen-itgc", "重跑gen-itgc后", ["gen-itgc"]),
            ("to be", "to be or not to be", ["to", "be"]),
            ("cafe", "Treffen im Café um drei", ["Café"]),
            ("deplo", "the deployment is running", ["deployment"]),
            ("Haus", "Die Häuser sind alt", ["Häuser"]),
            ("datei", "Konfigurationsdatei fehlt", ["Konfigurationsdatei"]),
            ("книга", "купил новые книги", ["книги"]),
            ("warbler", "see https://git.example.org/team/warbler/issues/42", ["warbler"]),
            ("“ to  be ”", "To\n\tbe or not to be", ["To\n\tbe", "to be"]),
            ("running", "It RUNS", ["RUNS"]),
            ("dateien", "Konfigurationsdatei", ["Konfigurationsdatei"]),
            ("strasse cafe", "Straße Cafe\u{301}", ["Straße", "Cafe\u{301}"]),
            ("サーバー", "新しいｻｰﾊﾞｰです", ["ｻｰﾊﾞｰ"]),
            ("ข้อมูล", "ฐานข้อมูลใหม่", ["ข้อมูล"]),
            ("库 🎉", "数据库🎉🎉", ["库", "🎉"]),
            ("\"c++\"", "I like C++.", ["C++"]),
            ("\"跑gen\"", "重跑gen-itgc", ["跑gen"]),
            ("\"be to", "to be", ["be", "to"]),
            ("id", "room_id", ["id"]),
            ("email mueller", "E-Mail an Müller", ["E-Mail", "Müller"]),
        ]
    )
    func examples(term: String, message: String, highlights: [String]) {
        let (query, text) = (query(term), MessageText(fields: [message]))
        #expect(query.matches(text))
        #expect(!query.tokens.contains([]) && text.tokens.isSuperset(of: query.tokens[0]))
        #expect(query.highlights(in: [message]) == highlights)
    }

    @Test(
        "A query does not find a text that breaks a rule of its terms",
        arguments: [
            ("to", "tomato"), ("ploy", "deployment"), ("haus", "Rathaus"), ("running", "overrun"),
            ("jane roe", "Jane Doe"), ("\"to be\"", "be to"), ("\"to be\"", "into be"),
            ("\"to be\"", "to bee"), ("\"to be\"", "to, be"), ("\"deplo\"", "deployment"),
            ("数库", "数据库"), ("数据", "数 据"), ("か", "が"), ("\"c++\"", "c"), ("a", ""),
            // The stem of "dying" is "die". Their common prefix is too short to be a root.
            ("dying", "day"),
        ]
    )
    func mismatches(term: String, message: String) {
        #expect(!finds(term, in: message))
    }

    @Test("A query without terms finds nothing", arguments: ["", " \n", "?!", "\" \"", "\u{200D}"])
    func empty(term: String) {
        #expect(query(term).isEmpty)
        #expect(!finds(term, in: "a \(term) b"))
    }

    @Test("A term that is too short for a token still matches", arguments: ["と", "역", "\"->\""])
    func withoutTokens(term: String) {
        #expect(query(term).tokens == [[]])
        #expect(finds(term, in: "バッタと 번역 a->b"))
    }

    @Test("Terms may match different fields, but one term cannot span two fields")
    func fields() {
        #expect(finds("cd ab", in: "ab", "cd"))
        #expect(!finds("\"ab cd\"", in: "ab", "cd"))
        #expect(!finds("数据", in: "数", "据"))
    }

    @Test("Only the first 16 terms and the first 255 code points of a query count")
    func limits() {
        #expect(!finds(String(repeating: "a ", count: 15) + "b", in: "a"))
        #expect(finds(String(repeating: "a ", count: 16) + "b \"c\"", in: "a"))
        #expect(!finds("a" + String(repeating: " ", count: 253) + "b", in: "a"))
        #expect(finds("a" + String(repeating: " ", count: 254) + "b", in: "a"))
    }

    @Test("Only the given languages remove endings")
    func languages() {
        let text = MessageText(fields: ["книги"])
        #expect(MessageQuery("книга", languages: ["russian"]).matches(text))
        #expect(!MessageQuery("книга", languages: ["english", "klingon"]).matches(text))
        let child = MessageText(fields: ["Kind"])
        #expect(MessageQuery("Kinder", languages: ["german", "english"]).matches(child))
        #expect(!MessageQuery("Kinder", languages: ["english", "german"]).matches(child))
        #expect(Stemming.languages.contains("russian") && !Stemming.languages.contains("klingon"))
    }

    @Test("A whole word ranks above a prefix and an infix, and a short text above a long one")
    func score() {
        let scores = ["Datei", "die  Datei", "Dateiname", "Logdatei"].map {
            query("datei").match(MessageText(fields: [$0])).score
        }
        let expected: [Double?] = [3 + 1.0 / 6, 3.1, 2.1, 1 + 1.0 / 9]
        #expect(scores == expected)
    }

    @Test("A message is searched in full, and gives at most 32 highlights")
    func longMessage() {
        let words = (1...40).map { "word" + String(repeating: "x", count: $0) }
        let message = (words + (0..<6_000).map { "word\($0)" }).joined(separator: " ")
        #expect(finds("word5999", in: message))
        #expect(query("wor").highlights(in: [message]) == Array(words.prefix(32)))
    }

    @Test("The stemming of a long message is limited and reported, and hides no exact match")
    func stemmingCost() {
        let message = String(repeating: "data ", count: 10_000)
        let match = MessageQuery("date", languages: ["english"]).match(
            MessageText(fields: [message])
        )
        #expect(match.score == nil && match.cost == 256 * 32)
        #expect(finds("date", in: message + "dates"))
    }

    @Test(
        "The cost includes each term's rejected occurrences and tests of the language",
        arguments: [("ببب", "تبببت ", "بببت"), ("kinder", "x ", "das Kind")]
    )
    func repeatedTermCost(term: String, filler: String, end: String) {
        let text = MessageText(fields: [String(repeating: filler, count: 200) + end])
        let match = query(String(repeating: term + " ", count: 16)).match(text)
        #expect(match.score != nil && match.cost > 16 * text.length)
    }

    @Test("A repetitive phrase does not match a text in which only its word boundaries differ")
    func repetitive() {
        let message = String(repeating: "aa ", count: 21_000)
        let phrase = "\"" + String(repeating: "aa ", count: 80) + "a\""
        #expect(!finds(phrase, in: message))
        #expect(finds(phrase, in: message + "a"))
    }

    @Test("The tokens are fixed for a tokenizer version")
    func goldenTokens() {
        #expect(MessageText.tokenizerVersion >> 32 == 2)
        #expect(MessageText.tokenizerVersion >> 24 & 0xFF >= 60)
        let expected = ["a", "to", "caf", "afe", "toc", "oca", "42", "错", "误", "错误", "误か", "🎉"].map
        {
            $0.unicodeScalars.reduce(UInt64(0)) { $0 << 21 | UInt64($1.value) }
        }
        #expect(MessageText(fields: ["A to-Café錯誤カ", "🎉a42"]).tokens == Set(expected))
    }

    @Test("Every token of a query is a token of each text that it matches", arguments: 1...4)
    func tokenInvariant(seed: Int) {
        var generator = SeededGenerator(seed: UInt64(seed))
        let pieces = [
            "a", "b", "ing", "es", "Run", "häus", "er", "книг", "а", "ß", "1", "ﬁ", "㎏", "½", "𐐀",
            " ", " ", "\t", "\n", "-", "\"", "\0", "\u{301}", "\u{200D}", "\u{3099}", "\u{FDFA}",
            "錯", "误", "𠀀", "カ", "ﾊﾞ", "번", "ㄱ", "ㅏ", "ก", "\u{E49}", "。", "🎉", "\u{FFFD}",
            "ال", "حق", "ה", "בן", "ü", "ue", ".", "+", "٢", "abc123",
        ]
        var (matches, highlighted) = (0, 0)
        for _ in 0..<1_500 {
            let parts = (0..<12).compactMap { _ in pieces.randomElement(using: &generator) }
            let start = Int.random(in: parts.indices, using: &generator)
            let part = parts[start...].prefix(.random(in: 1...5, using: &generator)).joined()
            let term = [part, part + "ing", "\"\(part)\""][.random(in: 0...2, using: &generator)]
            let (query, text) = (query(term), MessageText(fields: [parts.joined()]))
            guard query.matches(text) else { continue }
            matches += 1
            highlighted += query.highlights(in: [parts.joined()]).isEmpty ? 0 : 1
            #expect(query.tokens.contains { text.tokens.isSuperset(of: $0) }, "\(term) in \(parts)")
        }
        #expect(matches > 300)
        #expect(highlighted > 300)
    }
}
