import Testing
import UnicodeText

@Suite struct NormalizationTests {
    @Test(
        "NFKC gives one encoding to equivalent text and preserves case and accents",
        arguments: [
            ("tre\u{300}s Pa\u{308}ss", "tr\u{E8}s P\u{E4}ss"), ("ＡＢ１２", "AB12"), ("ﬁ", "fi"),
            ("\u{1112}\u{1161}\u{11AB}", "\u{D55C}"), ("a\u{A0}b\0c", "a b\0c"), ("", ""),
            ("أَیة٢ךü-ё", "أَیة٢ךü-ё"),
        ]
    )
    func nfkc(text: String, expected: String) {
        #expect(Array(Normalization.nfkc(text).utf8) == Array(expected.utf8))
    }

    @Test(
        "Folding equates spellings that users consider the same",
        arguments: [
            ("Straße", "STRASSE"), ("İSTANBUL", "istanbul"), ("Đường", "duong"),
            ("ｻｰﾊﾞｰ", "さーばー"), ("錯誤", "错误"), ("Ёж", "еж"), ("Le\u{301}on", "leon"),
            ("Αθήνα", "ΑΘΗΝΑ"), ("Łukasz", "lukasz"), ("O’Brien", "o'brien"), ("a\u{200D}b", "ab"),
        ]
    )
    func equal(first: String, second: String) {
        #expect(SearchText(first) == SearchText(second))
    }

    @Test("Folding keeps different letters apart", arguments: [("が", "か"), ("й", "и")])
    func different(first: String, second: String) {
        #expect(SearchText(first) != SearchText(second))
    }

    @Test("A long run of combining marks is sorted in pieces, which takes linear time")
    func combiningMarks() {
        let marks =
            String(repeating: "\u{301}", count: 3_000) + String(repeating: "\u{316}", count: 3_000)
        #expect(Array(Normalization.nfkc(marks).utf8) == Array(marks.utf8))
    }
}

@Suite struct SearchQueryTests {
    @Test(
        "A text matches if it contains every term",
        arguments: [
            ("Jane Doe", "Doe, Jane"), (" doe,\u{3000}ja ", "Jane Doe"),
            ("cafe", "Treffen im Café"),
            ("数据库", "讨论数据库迁移"), ("错误", "資料庫錯誤"), ("번역", "번역을 부탁해"),
            ("itgc重跑", "重跑gen-itgc后"), ("\"to be\"", "not to be"), ("🎉", "Party 🎉"),
            ("...", "wait..."), ("\"jane", "Jane"), (" ", "anything"),
        ]
    )
    func matches(query: String, text: String) {
        #expect(SearchQuery(query).matches(SearchText(text)))
    }

    @Test(
        "A text does not match if it lacks a term or a phrase",
        arguments: [
            ("Jane Roe", "Doe, Jane"), ("\"jane doe\"", "Doe, Jane"), ("%", "Jane"), ("*", "Jane"),
            ("数库", "数据库"), ("a", ""),
        ]
    )
    func mismatches(query: String, text: String) {
        #expect(!SearchQuery(query).matches(SearchText(text)))
    }

    @Test("Terms may match different fields, but one term cannot span two fields")
    func fields() {
        let text = SearchText("ab", nil, "cd")
        #expect(SearchQuery("cd ab").matches(text))
        #expect(!SearchQuery("bc").matches(text))
    }
}
