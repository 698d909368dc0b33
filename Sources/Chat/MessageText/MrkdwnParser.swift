/// A parser of mrkdwn, Slack's text format. A character that is not part of complete markup is text.
///
/// Senders that were written for Mattermost also use `**bold**`, `~~strikethrough~~` and
/// `[label](URL)`. Parsing takes linear time, because each search for the end of a construct stops
/// where the next construct of that kind could begin.
///
/// - SeeAlso: <https://docs.slack.dev/messaging/formatting-message-text>
struct MrkdwnParser {
    /// The markup to recognize in addition to the escapes `&amp;`, `&lt;` and `&gt;`.
    struct Markup: OptionSet {
        let rawValue: UInt8

        static let emoji = Markup(rawValue: 1)
        /// Links, mentions and dates.
        static let links = Markup(rawValue: 2)
        /// Bold, italic, strikethrough and inline code.
        static let styles = Markup(rawValue: 4)
        /// Quotations and code blocks.
        static let blocks = Markup(rawValue: 8)
        static let all: Markup = [.emoji, .links, .styles, .blocks]
    }

    private typealias Scalars = ArraySlice<Unicode.Scalar>
    private enum Quotation { case line, remainder }

    private static let styleTags = [
        "*": "strong", "**": "strong", "_": "em", "~": "del", "~~": "del",
    ]
    private static let escapes = [("&amp;", "&"), ("&lt;", "<"), ("&gt;", ">")]

    private let markup: Markup
    private let resolve: SlackText.MentionResolver?
    private var rest: Scalars
    private var text = SlackText()
    /// The previous character. Complete markup counts as a symbol.
    private var previous: Unicode.Scalar = "\n"
    /// The unclosed delimiters of this line, at most one of each kind.
    private var openers: [(delimiter: String, htmlOffset: Int, following: Scalars)] = []
    private var quotation: Quotation?

    static func parse(
        _ source: String,
        _ markup: Markup = .all,
        resolve: SlackText.MentionResolver? = nil
    ) -> SlackText {
        parse(Array(source.unicodeScalars)[...], markup, resolve: resolve)
    }

    private static func parse(
        _ source: Scalars,
        _ markup: Markup,
        resolve: SlackText.MentionResolver? = nil
    ) -> SlackText {
        var parser = MrkdwnParser(markup: markup, resolve: resolve, rest: source)
        parser.beginLine()
        while let next = parser.rest.first {
            if !parser.readMarkup(startingWith: next) { parser.readLiteral(count: 1) }
        }
        if parser.quotation != nil { parser.text.html += "</blockquote>".utf8 }
        return parser.text
    }

    /// Returns false, and consumes nothing, if no markup begins here.
    private mutating func readMarkup(startingWith next: Unicode.Scalar) -> Bool {
        switch next {
        case "&": readEscape()
        case "\n": readLineBreak()
        case ":": !markup.isEmpty && readBareURL() || markup.contains(.emoji) && readEmoji()
        case "<": markup.contains(.links) && readTag()
        case "[": markup == .all && readMarkdownLink()
        case "`": markup.contains(.styles) && readCode()
        case "*", "_", "~": markup.contains(.styles) && readDelimiter(next)
        default: false
        }
    }

    private mutating func readLiteral(count: Int) {
        for _ in 0..<count {
            previous = rest.removeFirst()
            text.append(literal: previous.utf8)
        }
    }

    /// Appends the result of the markup that ends before the index `end`.
    private mutating func append(_ part: SlackText, upTo end: Int) {
        text.append(part)
        (rest, previous) = (rest[end...], "\u{FFFC}")
    }

    private mutating func readEscape() -> Bool {
        guard let (escape, character) = Self.escapes.first(where: { rest.hasPrefix($0.0) }) else {
            return false
        }
        text.append(literal: character.utf8)
        (rest, previous) = (rest.dropFirst(escape.count), "&")
        return true
    }

    // MARK: Lines

    private mutating func readLineBreak() -> Bool {
        if quotation == .line, Self.quotationMark(of: rest.dropFirst()) == nil {
            text.html += "</blockquote>".utf8
            quotation = nil
        }
        readLiteral(count: 1)
        beginLine()
        return true
    }

    private mutating func beginLine() {
        openers = []
        guard markup.contains(.blocks), quotation != .remainder,
            let (kind, quoted) = Self.quotationMark(of: rest)
        else { return }
        if quotation == nil { text.html += "<blockquote>".utf8 }
        text.plain += (kind == .line ? "> " : ">>> ").utf8
        (quotation, rest) = (kind, quoted.dropFirst(quoted.first == " " ? 1 : 0))
    }

    private static func quotationMark(of line: Scalars) -> (Quotation, Scalars)? {
        var (rest, count) = (line, 0)
        while rest.first == ">" || rest.hasPrefix("&gt;") {
            rest.removeFirst(rest.first == ">" ? 1 : 4)
            count += 1
        }
        // ">90%" and ">= 3" are comparisons.
        guard count == 1 || count == 3, rest.first?.isOne(of: "=0123456789") == false else {
            return nil
        }
        return (count == 1 ? .line : .remainder, rest)
    }

    // MARK: Styles

    private mutating func readDelimiter(_ character: Unicode.Scalar) -> Bool {
        let run = rest.prefix { $0 == character }
        let (delimiter, following) = (run.string, rest[run.endIndex...])
        let (before, after, offset) = (previous, following.first ?? " ", text.html.count)
        readLiteral(count: run.count)
        guard let tag = Self.styleTags[delimiter] else { return true }
        // Chinese and Japanese have no space after their punctuation.
        let endsWord = after.isBoundary(or: ".,;:!?)]}\"'*_~<-") || before.isBoundary(or: "")
        if endsWord, !before.properties.isWhitespace,
            let index = openers.firstIndex(where: { $0.delimiter == delimiter })
        {
            let opener = openers[index]
            openers.removeSubrange(index...)
            // Patterns such as "*.*" contain no word.
            let content = opener.following[..<run.startIndex]
            guard content.contains(where: { $0.isWordCharacter || !$0.isASCII }) else {
                return true
            }
            text.html.replaceSubrange(offset..., with: "</\(tag)>".utf8)
            let start = opener.htmlOffset
            text.html.replaceSubrange(start..<start + run.count, with: "<\(tag)>".utf8)
        } else if before.isBoundary(or: "([{\"'*_~"), !after.properties.isWhitespace {
            openers.removeAll { $0.delimiter == delimiter }
            openers.append((delimiter, offset, following))
        }
        return true
    }

    private mutating func readCode() -> Bool {
        let count = rest.prefix { $0 == "`" }.count
        let following = rest.dropFirst(count)
        if count == 3, markup.contains(.blocks),
            let end = following.indices.first(where: { following[$0...].hasPrefix("```") })
        {
            var code = following[..<end]
            if code.first == "\n" { code.removeFirst() }
            if code.last == "\n" { code.removeLast() }
            openers = []
            append(SlackText(codeBlock: Self.parse(code, []).plain), upTo: end + 3)
        } else if count == 1, !previous.isASCIIWordCharacter,
            let code = following.prefix(before: "`", without: "\n"),
            rest[(code.endIndex + 1)...].first?.isASCIIWordCharacter != true
        {
            var part = Self.parse(code, []).enclosed(in: "code")
            part.plain = Array("`".utf8) + part.plain + Array("`".utf8)
            append(part, upTo: code.endIndex + 1)
        } else {
            readLiteral(count: count)
        }
        return true
    }

    private mutating func readEmoji() -> Bool {
        // Colons also separate the fields of "root:x:0", "fe80::a:1" and "$(id):key:1".
        guard !previous.isASCIIWordCharacter, previous != ":",
            let name = rest.dropFirst().prefix(before: ":", without: " \n"),
            previous.isBoundary(or: "*_~")
                || rest[(name.endIndex + 1)...].first?.isASCIIWordCharacter != true,
            let emoji = Emoji.named(name.string)
        else { return false }
        append(SlackText(literal: emoji), upTo: name.endIndex + 1)
        return true
    }

    // MARK: Links

    /// Reads the part of a URL after its scheme, which contains no markup. Clients create the link.
    private mutating func readBareURL() -> Bool {
        guard rest.hasPrefix("://") else { return false }
        var url = rest.prefix { !$0.isBoundary(or: "<`") }
        while url.last?.isOne(of: "*_~.,:!?)") == true { url.removeLast() }
        append(Self.parse(url, []), upTo: url.endIndex)
        previous = "/"
        return true
    }

    /// Reads the link, mention or date that mrkdwn writes between angle brackets.
    private mutating func readTag() -> Bool {
        guard let tag = rest.dropFirst().prefix(before: ">", without: "<\n") else { return false }
        let target = tag.prefix { $0 != "|" }
        let label = parseLabel(tag.dropFirst(target.count + 1))
        let name = Self.unescaped(target)
        var part: SlackText
        if ["!channel", "!group", "!here", "!everyone"].contains(name) {
            part = SlackText(literal: "@" + name.dropFirst())
            part.mentionsRoom = true
        } else if SlackText.isLinkable(name) || name.hasPrefix("tel:") || name.hasPrefix("ftp://"),
            !label.isEmpty || !target.contains(" ")
        {
            part = SlackText(link: name, label: label)
        } else if let mention = resolve?(name) {
            part = mention
        } else if let sigil = target.first, sigil.isOne(of: "@#"), target.count > 1,
            target.dropFirst().allSatisfy({ $0.isWordCharacter || $0.isOne(of: "._-") })
        {
            part = SlackText(literal: label.isEmpty ? name : String(sigil))
            part.append(label)
        } else if target.hasPrefix("!date^") || target.hasPrefix("!subteam^"), !label.isEmpty {
            part = label
        } else {
            return false
        }
        append(part, upTo: tag.endIndex + 1)
        return true
    }

    private mutating func readMarkdownLink() -> Bool {
        guard let label = rest.dropFirst().prefix(before: "]", without: "[\n"),
            rest[label.endIndex...].hasPrefix("]("),
            let url = rest[(label.endIndex + 2)...].prefix(before: ")", without: "( \n"),
            SlackText.isLinkable(url.string)
        else { return false }
        let link = SlackText(link: Self.unescaped(url), label: parseLabel(label))
        append(link, upTo: url.endIndex + 1)
        return true
    }

    private func parseLabel(_ label: Scalars) -> SlackText {
        Self.parse(label, markup.intersection([.emoji, .styles]))
    }

    private static func unescaped(_ source: Scalars) -> String {
        String(decoding: parse(source, []).plain, as: UTF8.self)
    }
}

extension ArraySlice<Unicode.Scalar> {
    fileprivate var string: String { String(String.UnicodeScalarView(self)) }

    fileprivate func hasPrefix(_ text: String) -> Bool { starts(with: text.unicodeScalars) }

    /// Returns the characters before the first `end`, or nil if one of `stops` comes first.
    fileprivate func prefix(before end: Unicode.Scalar, without stops: String) -> Self? {
        let content = prefix { $0 != end && !$0.isOne(of: stops) }
        return self[content.endIndex...].first == end ? content : nil
    }
}

extension Unicode.Scalar {
    fileprivate func isOne(of characters: String) -> Bool {
        characters.unicodeScalars.contains(self)
    }

    fileprivate var isWordCharacter: Bool {
        properties.isAlphabetic || properties.isDiacritic && !isASCII
            || properties.numericType != nil
    }

    fileprivate var isASCIIWordCharacter: Bool { isASCII && isWordCharacter }

    /// Returns whether this is white space, a symbol outside ASCII or one of `punctuation`.
    fileprivate func isBoundary(or punctuation: String) -> Bool {
        isASCII ? properties.isWhitespace || isOne(of: punctuation) : !isWordCharacter
    }
}
