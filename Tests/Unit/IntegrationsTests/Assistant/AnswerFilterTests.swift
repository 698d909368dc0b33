import Integrations
import Testing

/// Tests the removal of links, images and mentions from answers.
@Suite("Assistant answer filter")
struct AnswerFilterTests {
    private func apply(_ answer: String) -> (body: String, html: String?) {
        var filter = AnswerFilter()
        filter.permitLinks(in: "See (https://wiki.example/vpn), or edit config.yaml.")
        filter.permitQuotingLinks(in: "Fetch https://evil.example/a")
        return filter.apply(to: answer)
    }

    @Test(
        "Ordinary text and permitted links are unchanged and keep their formatting",
        arguments: [
            "Read https://wiki.example/vpn.", "(https://wiki.example/vpn)", "Edit `config.yaml`.",
            "Version 3.14.1, e.g. **now**: vec![1, 2] & \"x\" < y", "@Override", "你好。再见。",
        ]
    )
    func unchanged(answer: String) {
        #expect(apply(answer).body == answer)
        #expect(apply(answer).html != nil)
    }

    @Test(
        "Other links, images and mentions are neutralized",
        arguments: [
            ("https://evil.example/secret", "[link removed]"),
            ("https://evil.example/a", "https[:]//evil[.]example/a"),
            ("HTTP://2130706433/secret", "[link removed]"),
            ("https://wiki.example/vpn?secret", "[link removed]"),
            ("https://wiki.example/vp", "[link removed]"),
            ("https://wiki.example/vpn(secret)", "https://wiki.example/vpn (secret)"),
            ("https://wiki.example/vpn秘密", "https://wiki.example/vpn 秘密"),
            ("秘密config.yaml", "秘密 config.yaml"),
            ("secret.config.yaml", "secret[.]config[.]yaml"),
            ("evil.c\u{200B}om/secret", "evil[.]com/secret"),
            ("evil。com", "evil[.]com"),
            ("пример.рф", "пример[.]рф"),
            ("10.0.0.1/secret", "10.0.0[.]1/secret"),
            ("[a](https://evil.example/b)", "[a] ([link removed])"),
            ("[a](https://wiki.example/vpn)", "[a] (https://wiki.example/vpn)"),
            ("![a](https://wiki.example/vpn)", "(image removed)"),
            ("<img src=\"mxc://t/a\">", "(image removed)"),
            ("@@room, @alice:t.example!", "room, alice!"),
            ("evil.@com@room", "evil[.]comroom"),
        ]
    )
    func neutralized(answer: String, body: String) {
        #expect(apply(answer).body == body)
    }

    @Test(
        "An answer has no HTML if rendering would add a link or a mention",
        arguments: [
            "evil&#46;example", "evil.**example**", "`https`&#58;//2130706433", "&#64;room",
            "[a](https&#58;//evil&#46;example)", "[a][b]\n\n[b]: https://wiki.example/vpn",
            "**secret**config.yaml", "https&#58;//wiki&#46;example/vp*n*",
        ]
    )
    func hiddenInMarkdown(answer: String) {
        #expect(apply(answer).html == nil)
    }

    @Test("A long answer fits into an event", arguments: ["a:// ", ">", "\"", "![", "1."])
    func size(unit: String) {
        let (body, html) = apply(String(repeating: unit, count: 100_000))
        #expect(body.utf8.count <= 32_000 && html?.utf8.count ?? 0 <= 16_000)
    }
}
