/// A piece of a message in two forms: plain text for `body`, and CommonMark for `formatted_body`.
///
/// The type works on UTF-8 bytes, and every conversion takes linear time.
struct SlackText {
    private(set) var plain: [UInt8] = []
    private(set) var markdown: [UInt8] = []
    /// Whether the text contains `<!channel>`, `<!here>` or `<!everyone>`.
    private(set) var mentionsRoom = false

    var isEmpty: Bool { plain.allSatisfy(\.isSpace) }

    init() {}

    /// Creates a text in which no character has a special meaning, except for Slack's escapes.
    init(literal text: String) { appendLiteral(Self.unescaped(Array(text.utf8)[...])) }

    /// Creates a text that is already CommonMark.
    init(markdown text: String) { (plain, markdown) = (Array(text.utf8), Array(text.utf8)) }

    init(link url: String, label: String?) {
        appendLink(Array(url.utf8), label: Self.unescaped(Array((label ?? "").utf8)[...]))
    }

    /// Joins the parts that are not empty.
    init(joining parts: [SlackText], separator: String) {
        for part in parts where !part.isEmpty {
            if !plain.isEmpty { appendToBoth(separator.utf8) }
            append(part)
        }
    }

    /// Converts Slack's mrkdwn. Other Markdown passes through, because senders that were written
    /// for Mattermost use it.
    ///
    /// - SeeAlso: <https://docs.slack.dev/messaging/formatting-message-text>
    init(mrkdwn text: String) {
        var rest = Array(text.utf8)[...]
        // The position in `markdown` of a single asterisk that may begin bold text on this line.
        var boldStart: Int?
        while let byte = rest.first {
            if let code = rest.popDelimited("```", "```", stoppingAt: []) {
                boldStart = nil
                appendCodeBlock(Self.unescaped(code))
            } else if let code = rest.popDelimited("`", "`", stoppingAt: [.newline]) {
                appendToBoth([byte] + Self.unescaped(code) + [byte])
            } else if let tag = rest.popDelimited("<", ">", stoppingAt: [.newline, byte]) {
                appendTag(tag)
            } else if let character = rest.popEscape() {
                plain.append(character)
                markdown += character == UInt8(ascii: ">") ? [character] : [.backslash, character]
            } else {
                rest.removeFirst()
                if byte == .newline { boldStart = nil }
                if byte == .asterisk, plain.last != byte, rest.first != byte {
                    // One asterisk means bold in mrkdwn, and italic in CommonMark.
                    if let start = boldStart, plain.last?.isSpace == false {
                        markdown.insert(byte, at: start)
                        markdown.append(byte)
                        boldStart = nil
                    } else if plain.last?.isAlphanumeric != true, rest.first?.isSpace == false {
                        boldStart = markdown.count
                    }
                }
                appendToBoth([byte])
            }
        }
    }

    /// The text in bold. It must be a single line.
    var bold: SlackText {
        guard !isEmpty else { return self }
        var text = self
        text.markdown = [.asterisk, .asterisk] + markdown.trimmed + [.asterisk, .asterisk]
        return text
    }

    /// The text as a block quotation.
    var quoted: SlackText {
        var text = self
        let lines = markdown.split(separator: .newline, omittingEmptySubsequences: false)
        text.markdown = Array(lines.map { Array("> ".utf8) + $0 }.joined(separator: [.newline]))
        return text
    }

    mutating func append(_ other: SlackText) {
        plain += other.plain
        markdown += other.markdown
        mentionsRoom = mentionsRoom || other.mentionsRoom
    }

    private mutating func appendToBoth(_ bytes: some Sequence<UInt8>) {
        plain += bytes
        markdown += bytes
    }

    private mutating func appendLiteral(_ bytes: some Sequence<UInt8>) {
        plain += bytes
        markdown += Self.markdownEscaped(bytes)
    }

    /// Appends a code block. In mrkdwn, the fences need not be on their own lines.
    private mutating func appendCodeBlock(_ code: [UInt8]) {
        var code = code[...]
        if code.first == .newline { code.removeFirst() }
        if code.last == .newline { code.removeLast() }
        plain += code
        markdown += Array("\n```\n".utf8) + code + Array("\n```\n".utf8)
    }

    private mutating func appendLink(_ url: [UInt8], label: [UInt8]) {
        // An unescaped exclamation mark would turn the link into an image.
        if markdown.last == UInt8(ascii: "!"), markdown.dropLast().last != .backslash {
            markdown.insert(.backslash, at: markdown.count - 1)
        }
        let isLabelled = !label.isEmpty && label != url
        plain += isLabelled ? label + Array(" (".utf8) + url + Array(")".utf8) : url
        markdown += Array("[".utf8) + Self.markdownEscaped(isLabelled ? label : url)
        markdown += Array("](<".utf8) + Self.markdownEscaped(url) + Array(">)".utf8)
    }

    /// Appends the link, mention or date that mrkdwn writes between angle brackets.
    private mutating func appendTag(_ tag: ArraySlice<UInt8>) {
        let target = tag.prefix { $0 != UInt8(ascii: "|") }
        let label = Self.unescaped(tag.dropFirst(target.count + 1))
        if ["!channel", "!here", "!everyone"].contains(where: { target.elementsEqual($0.utf8) }) {
            mentionsRoom = true
            appendToBoth(Array("@".utf8) + target.dropFirst())
        } else if ["https://", "http://", "mailto:"].contains(where: {
            target.starts(with: $0.utf8)
        }) {
            appendLink(Self.unescaped(target), label: label)
        } else if let sigil = target.first, "@#".utf8.contains(sigil) {
            appendLiteral(label.isEmpty ? Array(target) : [sigil] + label)
        } else if target.first == UInt8(ascii: "!"), !label.isEmpty {
            appendLiteral(label)
        } else {
            appendLiteral(Array("<".utf8) + Self.unescaped(tag) + Array(">".utf8))
        }
    }

    private static func markdownEscaped(_ bytes: some Sequence<UInt8>) -> [UInt8] {
        bytes.flatMap { "\\`*_[]<>&#!".utf8.contains($0) ? [.backslash, $0] : [$0] }
    }

    private static func unescaped(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        var (rest, result) = (bytes, [UInt8]())
        while let byte = rest.popEscape() ?? rest.popFirst() { result.append(byte) }
        return result
    }
}

extension ArraySlice<UInt8> {
    /// Removes one of Slack's three escapes from the start, and returns its character.
    fileprivate mutating func popEscape() -> UInt8? {
        guard first == UInt8(ascii: "&") else { return nil }
        for (escape, character) in [("&amp;", "&"), ("&lt;", "<"), ("&gt;", ">")]
        where starts(with: escape.utf8) {
            removeFirst(escape.utf8.count)
            return character.utf8.first
        }
        return nil
    }

    /// Removes a delimited span from the start, and returns its content. Returns nil if no span
    /// starts here, or if one of `stops` precedes its end.
    fileprivate mutating func popDelimited(
        _ open: String,
        _ close: String,
        stoppingAt stops: @autoclosure () -> [UInt8]
    ) -> ArraySlice<UInt8>? {
        guard starts(with: open.utf8) else { return nil }
        let (content, stops) = (dropFirst(open.utf8.count), stops())
        for index in content.indices {
            if content[index...].starts(with: close.utf8) {
                self = content[index...].dropFirst(close.utf8.count)
                return content[..<index]
            }
            if stops.contains(content[index]) { break }
        }
        return nil
    }
}

extension [UInt8] {
    /// The bytes without leading and trailing white space.
    var trimmed: [UInt8] {
        Array(drop(while: \.isSpace).reversed().drop(while: \.isSpace).reversed())
    }
}

extension UInt8 {
    fileprivate static let newline = UInt8(ascii: "\n")
    fileprivate static let asterisk = UInt8(ascii: "*")
    fileprivate static let backslash = UInt8(ascii: "\\")

    fileprivate var isSpace: Bool { self <= UInt8(ascii: " ") }

    fileprivate var isAlphanumeric: Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self)
            || (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self | 0x20)
    }
}
