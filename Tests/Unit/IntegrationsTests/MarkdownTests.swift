import MessageText
import Testing

@Suite("Markdown")
struct MarkdownTests {
    @Test(
        "Formatting and web links are rendered, and line breaks are preserved",
        arguments: [
            ("**a** _b_ `c`", "<p><strong>a</strong> <em>b</em> <code>c</code></p>"),
            ("a\nb", "<p>a<br />\nb</p>"),
            ("[a](https://example.org)", #"<p><a href="https://example.org">a</a></p>"#),
            ("", ""),
        ]
    )
    func formatting(markdown: String, html: String) { #expect(Markdown.html(markdown) == html) }

    @Test(
        "Images and other links become text, and raw HTML is escaped",
        arguments: [
            ("![a *b*](https://example.org/x.png)", "<p>a <em>b</em></p>"),
            ("![![a](https://example.org/x)](mxc://example.org/y)", "<p>a</p>"),
            ("![a][r]\n\n[r]: https://example.org/x", "<p>a</p>"),
            ("[a](javascript:alert(1)) [b](data:image/png;base64,AA)", "<p>a b</p>"),
            ("a <img src=x> b", "<p>a &lt;img src=x&gt; b</p>"),
            ("<script>a</script>", "<pre><code>&lt;script&gt;a&lt;/script&gt;\n</code></pre>"),
        ]
    )
    func unsafeInput(markdown: String, html: String) { #expect(Markdown.html(markdown) == html) }

    @Test("A text whose link references would expand to megabytes is not parsed")
    func referenceExpansion() {
        let definition = "[r]: https://example.org/" + String(repeating: "x", count: 8_000)
        let text = definition + "\n\n" + String(repeating: "[r] ", count: 2_000)
        #expect(Markdown.html(text + "<b>") == "<pre>\(text)&lt;b&gt;</pre>")
    }

    @Test("Deeply nested lists that many lines follow are not parsed", arguments: ["\n", "\r"])
    func deepNesting(lineBreak: String) {
        let lists = String(repeating: "+ ", count: 4_000)
        let text = lists + "a" + String(repeating: lineBreak, count: 7_000) + "b"
        #expect(Markdown.html(text) == "<pre>\(text)</pre>")
    }

    @Test("Character references cannot produce a long run of combining marks")
    func combiningMarks() {
        let html = Markdown.html("a" + String(repeating: "&#x301;", count: 40))
        #expect(html == "<pre>a" + String(repeating: "&amp;#x301;", count: 40) + "</pre>")
    }
}
