import Localization
import Testing

@Suite("Page languages")
struct PageLanguageTests {
    @Test("The requested language takes precedence over the browser's, and English is the default")
    func negotiation() {
        #expect(PageLanguage(requested: "xx zh-Hans", accepted: "de").rawValue == "zh")
        #expect(PageLanguage(requested: "xx", accepted: "xx, DE-xx;q=0.8, en").rawValue == "de")
        #expect(PageLanguage(requested: nil, accepted: "*") == .english)
        #expect(PageLanguage(rawValue: "xx") == nil)
    }

    @Test("A translation depends on the context and the count")
    func translation() throws {
        let german = try #require(PageLanguage(rawValue: "de"))
        #expect(german.t("\(3) days") == "3 Tage")
        #expect(german.t("\(3) days", context: "short duration") == "3 Tg.")
        func period(_ hours: Int, in language: PageLanguage) -> String {
            language.t(
                "Last hour",
                plural: "Last \(hours) hours",
                count: hours
            )
        }
        #expect(period(1, in: german) == "Letzte Stunde")
        #expect(period(4, in: german) == "Letzte 4 Stunden")
        #expect(period(1, in: .english) == "Last hour")
        #expect(period(4, in: .english) == "Last 4 hours")
    }

    @Test("A value is inserted unchanged, even if it looks like a placeholder")
    func values() {
        #expect(PageLanguage.english.t("\("{1}") of \("b")") == "{1} of b")
    }
}
