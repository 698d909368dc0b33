import Integrations
import MatrixModel
import Testing

@Suite("Slack messages")
struct SlackMessageTests {
    private func content(_ payload: JSONValue, mentions: Bool = false) throws -> JSONValue {
        try SlackMessage(JSONDocument(parsing: payload.serialized()).root)
            .content(allowsRoomMention: mentions)
    }

    @Test(
        "Text in mrkdwn or Markdown is converted to plain text and HTML",
        arguments: [
            ("*a* _b_", "*a* _b_", "<p><strong>a</strong> <em>b</em></p>"),
            ("**a** 2 * 3 * 4", "**a** 2 * 3 * 4", "<p><strong>a</strong> 2 * 3 * 4</p>"),
            ("&lt;b&gt; &amp;lt;", "<b> &lt;", "<p>&lt;b&gt; &amp;lt;</p>"),
            ("`*a* &lt;`", "`*a* <`", "<p><code>*a* &lt;</code></p>"),
            ("```*a*\nb```", "*a*\nb", "<pre><code>*a*\nb\n</code></pre>"),
            ("!<http://x|a>", "!a (http://x)", #"<p>!<a href="http://x">a</a></p>"#),
            ("<@U1|ann> <#C1|ops> <b>", "@ann #ops <b>", "<p>@ann #ops &lt;b&gt;</p>"),
            (
                "<https://x.org/?a=1&amp;b=2|[a]_b_>", "[a]_b_ (https://x.org/?a=1&b=2)",
                #"<p><a href="https://x.org/?a=1&amp;b=2">[a]_b_</a></p>"#
            ),
        ]
    )
    func text(source: String, plain: String, html: String) throws {
        let content = try content(["text": .string(source)])
        #expect(content["body"]?.string == plain)
        #expect(content["formatted_body"]?.string == html)
    }

    @Test("An attachment shows its parts, and its fallback only if it has no other content")
    func attachments() throws {
        let full: JSONValue = [
            "pretext": "Alert", "title": "[FIRING:1] Load", "title_link": "https://x.org",
            "text": "High", "fields": [["title": "Nodes", "value": 3]], "fallback": "unused",
        ]
        let content = try content([
            "username": "Monitor", "attachments": [full, ["fallback": "f"]],
        ])
        let plain = "Monitor:\n\nAlert\n\n[FIRING:1] Load (https://x.org)\nHigh\nNodes: 3\n\nf"
        #expect(content["body"]?.string == plain)
        let title = #"<strong><a href="https://x.org">[FIRING:1] Load</a></strong>"#
        #expect(content["formatted_body"]?.string?.contains("<blockquote>\n<p>" + title) == true)
    }

    @Test("Blocks replace the text, unless none of them can be shown")
    func blocks() throws {
        let header: JSONValue = ["type": "header", "text": ["type": "plain_text", "text": "*H*"]]
        let image: JSONValue = ["type": "image", "image_url": "https://x.org/i", "alt_text": "I"]
        let unknown: JSONValue = ["type": "input"]
        let shown = try content(["text": "fallback", "blocks": [header, unknown, image]])
        let html = "<p><strong>*H*</strong></p>\n<p><a href=\"https://x.org/i\">I</a></p>"
        #expect(shown["formatted_body"]?.string == html)
        #expect(try content(["text": "fallback", "blocks": [unknown]])["body"] == "fallback")
    }

    @Test("Only a permitted webhook mentions the room, and only with a tag outside code")
    func mentions() throws {
        func mentions(_ text: String, isAllowed: Bool) throws -> JSONValue? {
            try content(["text": .string(text)], mentions: isAllowed)["m.mentions"]
        }
        #expect(try mentions("<!here> a", isAllowed: true) == ["room": true])
        #expect(try mentions("<!channel> a", isAllowed: false) == .object([]))
        #expect(try mentions("`<!channel>` @room", isAllowed: true) == .object([]))
    }

    @Test("A long text is cut off between characters, and sent without HTML")
    func longText() throws {
        let content = try content(["text": .string(String(repeating: "語", count: 80_000))])
        #expect(content["body"]?.string == String(repeating: "語", count: 5_333) + "…")
        #expect(content["formatted_body"] == nil)
    }

    @Test("An empty payload, and one that joins too many combining marks, is rejected")
    func rejected() {
        let marks: JSONValue = [
            "type": "text", "text": .string(String(repeating: "\u{301}", count: 20)),
        ]
        let joined: JSONValue = ["type": "rich_text_section", "elements": [marks, marks]]
        let payloads: [JSONValue] = [
            ["username": "a", "text": " "], ["attachments": "a"], ["a"], ["blocks": [joined]],
        ]
        for payload in payloads {
            #expect(throws: MatrixError.self) { try content(payload) }
        }
    }
}
