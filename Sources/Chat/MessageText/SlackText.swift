/// A piece of a message in two forms, both in UTF-8: plain text for `body`, and HTML for
/// `formatted_body`.
package struct SlackText {
    /// A function that returns the text for a Slack ID with its sigil, such as `@U123` or `#C123`.
    package typealias MentionResolver = (String) -> SlackText?

    package var plain: [UInt8] = []
    package var html: [UInt8] = []
    /// Whether the text contains `<!channel>`, `<!here>` or `<!everyone>`.
    package var mentionsRoom = false

    package var isEmpty: Bool { plain.allSatisfy(\.isSpace) }
    var bold: SlackText { enclosed(in: "strong") }

    /// Returns whether a URL is safe as the target of a link.
    static func isLinkable(_ url: String) -> Bool {
        let start = String(decoding: url.utf8.prefix(8), as: UTF8.self).lowercased()
        return ["https://", "http://", "mailto:"].contains { start.hasPrefix($0) }
    }

    /// Returns the text inside an HTML element.
    func enclosed(in tag: String) -> SlackText {
        guard !isEmpty else { return self }
        var text = self
        text.html = Array("<\(tag)>".utf8) + html + Array("</\(tag)>".utf8)
        return text
    }

    mutating func append(_ other: SlackText) {
        plain += other.plain
        html += other.html
        mentionsRoom = mentionsRoom || other.mentionsRoom
    }

    /// Appends characters that have no special meaning.
    mutating func append(literal bytes: some Sequence<UInt8>) {
        for byte in bytes {
            switch Unicode.Scalar(byte) {
            case "\n" where !endsWithBlock: html += "<br />\n".utf8
            // HTML would collapse indentation.
            case " " where plain.last?.isSpace == true: html += "\u{A0}".utf8
            default: html.appendEscaped(byte)
            }
            plain.append(byte)
        }
    }

    /// Whether the last HTML element already ends the line.
    private var endsWithBlock: Bool {
        ["</pre>", "</blockquote>"].contains { html.suffix($0.utf8.count).elementsEqual($0.utf8) }
    }
}

extension SlackText {
    /// Creates a text without markup.
    package init(literal text: String) { append(literal: text.utf8) }

    /// Creates a link whose plain text omits the URL.
    package init(mention label: String, url: String) {
        self.init(link: url, label: SlackText(literal: label))
        plain = Array(label.utf8)
    }

    init(codeBlock code: [UInt8]) {
        plain = code
        for byte in code { html.appendEscaped(byte) }
        self = enclosed(in: "code").enclosed(in: "pre")
    }

    /// Creates a link. A URL that is not safe to open is shown as text.
    init(link url: String, label: SlackText) {
        let isLabelled = !label.isEmpty && !label.plain.elementsEqual(url.utf8)
        self = isLabelled ? label : SlackText(literal: url)
        let shown = html
        if isLabelled, !url.isEmpty { append(literal: " (\(url))".utf8) }
        guard Self.isLinkable(url) else { return }
        html = Array("<a href=\"".utf8)
        for byte in url.utf8 { html.appendEscaped(byte) }
        html += Array("\">".utf8) + shown + Array("</a>".utf8)
    }

    /// Joins the parts that are not empty.
    package init(joining parts: [SlackText], separator: String) {
        for part in parts where !part.isEmpty {
            if !plain.isEmpty { append(literal: separator.utf8) }
            append(part)
        }
    }
}

extension [UInt8] {
    /// The bytes without leading and trailing white space.
    var trimmed: [UInt8] {
        Array(drop(while: \.isSpace).reversed().drop(while: \.isSpace).reversed())
    }

    fileprivate mutating func appendEscaped(_ byte: UInt8) {
        switch Unicode.Scalar(byte) {
        case "&": self += "&amp;".utf8
        case "<": self += "&lt;".utf8
        case ">": self += "&gt;".utf8
        case "\"": self += "&quot;".utf8
        default: append(byte)
        }
    }
}

extension UInt8 {
    /// Whether this is a space or an ASCII control character below it.
    package var isSpace: Bool { self <= UInt8(ascii: " ") }
}
