import Primitives
import MatrixModel
import MessageText
import Testing

@Suite("Slack messages")
struct SlackMessageTests {
    private func content(_ payload: JSONValue, mentions: Bool = false) throws -> JSONValue {
        try SlackMessage(JSONDocument(parsing: payload.serialized()).root)
            .content(allowsRoomMention: mentions)
    }

    /// Returns the text that a client displays for the HTML of a message.
    private func displayed(_ payload: JSONValue) throws -> String {
        let html = try #require(try content(payload)["formatted_body"]?.string)
        var (text, open) = ("", [Substring]())
        let pieces = html.unicodeScalars.split(separator: "<", omittingEmptySubsequences: false)
        text.unicodeScalars += pieces[0]
        for piece in pieces.dropFirst() {
            let name = Substring(piece.prefix { $0 != " " && $0 != ">" })
            if name.first == "/" {
                #expect(open.popLast() == name.dropFirst(), "\(html)")
            } else if name != "br" {
                open.append(name)
            }
            text.unicodeScalars += piece.drop { $0 != ">" }.dropFirst()
        }
        #expect(open.isEmpty, "\(html)")
        return [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&amp;", "&"), ("\u{A0}", " ")]
            .reduce(text) { $0.replacing($1.0, with: $1.1) }
    }

    private static let textsWithoutMarkup = [
        "Nightly backup\n\n[db1]: FAILED\n[db2]: ok", "shop/__init__.py in __call__",
        "Silence: https://g.example.org/new?a=b&matcher=__alert_rule_uid__%3Dab12",
        "+ added\n- removed", "3) c\n7) d", "# of failures: 3", "2*3*4", "长*宽*高",
        "a\n===\n---\n***",
        ##"\\host\share\#1\"##, "&copy; &#65;", "a\n    indented", "List<T> <!-- a|b --> <# c #>",
        "*/5 * * * *", "rm *.* /a/*/b/*.log", "~/a:~/b ~5 s", "snake_case_name", "* a\n* b",
        "root:x:0 fe80::a:b:1 1:100:2 $(id):key:1 :unknown:", "https://x.org/(_a_)/:key:/b",
        ">90% full\n>= 3", "a[0](b) [c](javascript:d) <javascript:e|f>", "*a\nb*",
    ]

    @Test("Text without Slack's markup is displayed unchanged", arguments: textsWithoutMarkup)
    func unchanged(source: String) throws {
        #expect(try displayed(["text": .string(source)]) == source)
        #expect(try content(["text": .string(source)])["body"]?.string == source)
    }

    @Test("A random mixture of text and markup loses only the markup")
    func mixtureLosesOnlyMarkup() throws {
        var random = SeededGenerator(seed: 64)
        let markup = [
            ("*", "*"), ("_", "_"), ("~", "~"), ("`", "`"), ("```", "```"), ("*_", "_*"),
            ("<https://x.org|", ">"), ("> ", ""),
        ]
        let characters = Array(##"ab1é語 !"#$%&'()+,-./;=?@[\]^{|}"##)
        for _ in 0..<200 {
            let lines = (0..<6).map { _ -> (source: String, shown: String) in
                let noise = String((0..<8).map { _ in characters.randomElement(using: &random)! })
                if Bool.random(using: &random) {
                    let text = Self.textsWithoutMarkup.randomElement(using: &random)! + "\n" + noise
                    return (text, text)
                }
                let (open, close) = markup.randomElement(using: &random)!
                return ("\(open)a\(noise)z\(close)", "a\(noise)z")
            }
            let source = lines.map(\.source).joined(separator: "\n")
            let shown = lines.map(\.shown).joined(separator: "\n")
            #expect(try displayed(["text": .string(source)]) == shown, "\(source)")
        }
    }

    @Test("Random characters lose only quotation marks and pairs of delimiters")
    func noiseLosesOnlyDelimiters() throws {
        var random = SeededGenerator(seed: 3)
        let characters = Array(##"qq7語，   ***__~~``<>|&;:/\[]()!+-=."'"## + "\n\n\t")
        func kept(_ text: String) -> String { text.filter { !"*_~`> \n".contains($0) } }
        for _ in 0..<1_000 {
            let source =
                "q"
                + (0..<40).map { _ in String(characters.randomElement(using: &random)!) }.joined()
            let shown = try displayed(["text": .string(source)])
            #expect(kept(shown) == kept(source), "\(source)")
            for delimiter in "*_~`" {
                #expect((source + shown).count { $0 == delimiter } % 2 == 0, "\(source)")
            }
        }
    }

    @Test(
        "Markup is converted to plain text and HTML",
        arguments: [
            ("*a* _b_ ~c~", "*a* _b_ ~c~", "<strong>a</strong> <em>b</em> <del>c</del>"),
            ("**a** 2 * 3 * 4", "**a** 2 * 3 * 4", "<strong>a</strong> 2 * 3 * 4"),
            ("*状态：*失败", "*状态：*失败", "<strong>状态：</strong>失败"),
            ("*a _b* c_", "*a _b* c_", "<strong>a _b</strong> c_"),
            ("_http://x/a_b_.", "_http://x/a_b_.", "<em>http://x/a_b</em>."),
            ("&lt;b&gt; &amp;lt;", "<b> &lt;", "&lt;b&gt; &amp;lt;"),
            ("`*a* :x: &lt;`", "`*a* :x: <`", "<code>*a* :x: &lt;</code>"),
            ("`a' and `b'", "`a' and `b'", "`a' and `b'"),
            ("```*a*\nb```", "*a*\nb", "<pre><code>*a*\nb</code></pre>"),
            ("&gt; a\n>b\nc", "> a\n> b\nc", "<blockquote>a<br />\nb</blockquote>\nc"),
            (">>>a\nb", ">>> a\nb", "<blockquote>a<br />\nb</blockquote>"),
            ("*<http://x|a>*", "*a (http://x)*", #"<strong><a href="http://x">a</a></strong>"#),
            (#"[a](http://x")"#, #"a (http://x")"#, #"<a href="http://x&quot;">a</a>"#),
            ("<@U1|ann> <#C1|ops> <b>", "@ann #ops <b>", "@ann #ops &lt;b&gt;"),
            ("<!date^1^{date}|today>", "today", "today"),
            (":white_check_mark: deployed", "✅ deployed", "✅ deployed"),
            (":+1::skin-tone-2: :-1: :flag-de:", "👍🏻 👎 🇩🇪", "👍🏻 👎 🇩🇪"),
            (":rocket::green_circle::warning:a", "🚀🟢⚠️a", "🚀🟢⚠️a"),
            (
                "<https://x.org/?a=1&amp;b=2|[a] _b_>", "[a] _b_ (https://x.org/?a=1&b=2)",
                #"<a href="https://x.org/?a=1&amp;b=2">[a] <em>b</em></a>"#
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
        #expect(content["formatted_body"]?.string?.contains("<blockquote>" + title) == true)
    }

    @Test(
        "An attachment begins with a circle of its colour",
        arguments: [
            ("good", "🟢 a"), ("warning", "🟡 a"), ("danger", "🔴 a"), ("#D63232", "🔴 a"),
            ("36a64f", "🟢 a"), ("#439FE0", "🔵 a"), ("#f80", "🟠 a"), ("#E01E5A", "🔴 a"),
            ("#ccc", "⚪ a"), ("Blue", "🔵 a"), ("unknown", "a"),
        ]
    )
    func colours(colour: String, shown: String) throws {
        #expect(try displayed(["attachments": [["color": .string(colour), "text": "a"]]]) == shown)
    }

    @Test(
        "Every value and block that has a text is displayed",
        arguments: [
            (#"{"attachments":[{"fields":[{"title":"Passed","value":false}]}]}"#, "Passed: false"),
            (#"{"attachments":{"fields":{"value":[1,"a"]}}}"#, #"[1,"a"]"#),
            (#"{"attachments":[{"title":"a","title_link":"ssh://b"}]}"#, "a (ssh://b)"),
            (#"{"attachments":[{"text":"*a*","mrkdwn_in":["pretext"]}]}"#, "*a*"),
            (#"{"text":"*a*","mrkdwn":false}"#, "*a*"),
            (#"{"blocks":[{"type":"markdown","text":"a\n\n[b]: c"}]}"#, "a\n\n[b]: c"),
            (##"{"blocks":[{"type":"markdown","text":"# a"}]}"##, "a"),
            (#"{"blocks":[{"type":"new","text":"a"}]}"#, "a"),
            (#"{"blocks":[{"type":"table","rows":[[{"type":"raw_text","text":"*a*"}]]}]}"#, "*a*"),
            (
                """
                {"blocks":[{"type":"rich_text","elements":[{"type":"rich_text_list","style":"ordered",
                "offset":2,"elements":[{"type":"rich_text_section","elements":[{"type":"user",
                "user_id":"U1"},{"type":"text","text":" &lt; "},{"type":"emoji","name":"x"}]}]}]}]}
                """, "3. @U1 &lt; ❌"
            ),
        ]
    )
    func values(json: String, shown: String) throws {
        #expect(try displayed(JSONValue(parsing: Array(json.utf8))) == shown)
    }

    @Test("Blocks replace the text, unless none of them can be shown")
    func blocks() throws {
        let header: JSONValue = ["type": "header", "text": ["type": "plain_text", "text": "*H*"]]
        let image: JSONValue = ["type": "image", "image_url": "https://x.org/i", "alt_text": "I"]
        let unknown: JSONValue = ["type": "input"]
        let shown = try content(["text": "fallback", "blocks": [header, unknown, image]])
        let html = "<strong>*H*</strong><br />\n<br />\n<a href=\"https://x.org/i\">I</a>"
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
        #expect(content["body"]?.string == String(repeating: "語", count: 20_000) + "…")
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
