import Integrations
import Testing

/// Tests which messages count as quoted by an answer.
@Suite("Quotations")
struct QuotationMatcherTests {
    private let matcher = QuotationMatcher(
        "Use **hunter2** or swordfish. Ben said 明天开会 and that we meet at the old mill at ten."
    )

    @Test(
        "A passage, a short message or a distinctive word is a quotation",
        arguments: ["It is hunter2!", "try swordfish", "明天开会", "So we meet at the old mill at six"]
    )
    func quoted(_ text: String) { #expect(matcher.quotes(text, countsLongWords: true)) }

    @Test("Common words are no quotation", arguments: ["", "at", "Who said that?", "a swordfish"])
    func unrelated(_ text: String) { #expect(!matcher.quotes(text, countsLongWords: false)) }
}
