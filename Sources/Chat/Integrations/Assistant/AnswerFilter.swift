import MessageText
import Primitives

/// A filter that removes images, mentions and new links from a model's answer.
///
/// A message in the context can instruct the model to put private text into a URL. Clients fetch
/// previews of URLs without a click, and they also treat a bare domain name as a URL. A link
/// therefore remains only if the operator or the asker wrote exactly the same link. Each pass takes
/// linear time.
package struct AnswerFilter: Sendable {
    private typealias Scalars = [Unicode.Scalar]

    private static let answerBytesMax = 8_000
    /// Longer HTML is omitted, so that the event stays within its size limit.
    private static let htmlBytesMax = 16_000
    /// The prefixes that clients treat as the start of a link, even without a domain name.
    private static let schemes = [
        "://", "http:", "https:", "ftp:", "mailto:", "matrix:", "mxc:", "magnet:", "xmpp:",
        "localhost:",
    ]

    private var permittedLinks: Set<ByteString> = []
    private var quotableLinks: Set<ByteString> = []

    package init() {}

    /// Lets the answer contain the links in the operator's instructions or in the question.
    package mutating func permitLinks(in text: String) {
        permittedLinks.formUnion(Self.links(in: text))
    }

    /// Lets the answer show the links in an earlier message, in a form that clients do not open.
    /// The message's sender could otherwise supply many URLs, and read a secret from the model's
    /// choice among them.
    package mutating func permitQuotingLinks(in text: String) {
        quotableLinks.formUnion(Self.links(in: text))
    }

    /// Returns the filtered answer as plain text, and as HTML if its Markdown is safe to render.
    package func apply(to answer: String) -> (body: String, html: String?) {
        let visible = answer.truncated(toBytes: Self.answerBytesMax).unicodeScalars.filter {
            let category = $0.properties.generalCategory
            return category != .control && category != .format || $0.isOne(of: "\n\t\u{200D}")
        }
        // Links come last, because a removal can join two texts into a link.
        let body = withoutNewLinks(Self.withoutMentions(Self.withoutImages(Scalars(visible))))
        let html = Markdown.html(body)
        return (body, isSafe(html) ? html : nil)
    }

    /// Returns whether rendering has added no link or mention. Markdown can hide either behind an
    /// entity, an escape or emphasis. Clients find links in each element or in the whole text.
    private func isSafe(_ html: String) -> Bool {
        guard html.utf8.count <= Self.htmlBytesMax else { return false }
        let tags = html.utf8.split(separator: UInt8(ascii: "<"))
        guard !tags.contains(where: { $0.starts(with: "a ".utf8) }) else { return false }
        let texts = tags.map { tag in
            String(decoding: tag.drop { $0 != UInt8(ascii: ">") }.dropFirst(), as: UTF8.self)
                .replacing("&quot;", with: "\"").replacing("&lt;", with: "<")
                .replacing("&gt;", with: ">").replacing("&amp;", with: "&")
        }
        return [texts.joined(), texts.joined(separator: " ")].allSatisfy {
            withoutNewLinks(Self.withoutMentions(Scalars($0.unicodeScalars))).sameBytes(as: $0)
        }
    }

    // MARK: Passes

    private static func withoutImages(_ text: Scalars) -> Scalars {
        var (rest, result) = (text[...], Scalars())
        func removeImage(through last: Unicode.Scalar) {
            rest = rest.drop { $0 != last }.dropFirst()
            result += "(image removed)".unicodeScalars
        }
        while !rest.isEmpty {
            if rest.starts(with: "<img".unicodeScalars) {
                removeImage(through: ">")
            } else if rest.starts(with: "![".unicodeScalars) {
                let label = rest.prefix { $0 != "]" }
                rest = rest.dropFirst(label.count)
                if rest.starts(with: "](".unicodeScalars) {
                    removeImage(through: ")")
                } else {
                    result += label
                }
            } else {
                result.append(rest.removeFirst())
            }
        }
        return result
    }

    /// Shortens `@room` to `room`, and a user ID to its localpart.
    private static func withoutMentions(_ text: Scalars) -> Scalars {
        var (next, result) = (0, Scalars())
        for word in words(in: text) {
            guard let sigil = text[word].firstIndex(of: "@") else { continue }
            let colon = text[sigil..<word.upperBound].firstIndex(of: ":")
            guard colon != nil || String(text[word]).contains("@room") else { continue }
            result += text[next..<sigil]
            result += text[sigil..<(colon ?? word.upperBound)].filter { $0 != "@" }
            next = word.upperBound
        }
        return result + text[next...]
    }

    /// Removes unknown URLs, and puts brackets around the dots of unknown domain names, which may
    /// also be file names.
    private func withoutNewLinks(_ text: Scalars) -> String {
        var (next, result) = (0, Scalars())
        func copy(upTo end: Int) {
            for index in next..<end {
                let isDot = Self.isDotOfHost(at: index, in: text)
                if isDot { result += "[.]".unicodeScalars } else { result.append(text[index]) }
            }
        }
        for word in Self.words(in: text) where Self.isLink(word, in: text) {
            copy(upTo: word.lowerBound)
            next = word.lowerBound
            // A space turns a Markdown link into text that shows its destination.
            if result.suffix(2).elementsEqual("](".unicodeScalars) {
                result.insert(" ", at: result.count - 1)
            }
            let link = ByteString(String(text[word]))
            if permittedLinks.contains(link) {
                // Spaces prevent adjacent text from becoming a part of the link.
                if result.last?.isASCII == false { result.append(" ") }
                result += text[word]
                if !Self.endsClearly(word, in: text) { result.append(" ") }
                next = word.upperBound
            } else if Self.hasScheme(text[word]) {
                let quoted = link.raw.replacing(":", with: "[:]").replacing(".", with: "[.]")
                result += (quotableLinks.contains(link) ? quoted : "[link removed]").unicodeScalars
                next = word.upperBound
            }
        }
        copy(upTo: text.count)
        return String(result[...])
    }

    // MARK: Links

    /// Returns the longest ranges of characters that are usual in URLs, without final punctuation.
    private static func words(in text: Scalars) -> [Range<Int>] {
        text.split { !(0x21...0x7E).contains($0.value) || $0.isOne(of: "<>\"'`()[]{}*|\\^") }
            .compactMap { run in
                run.lastIndex { !$0.isOne(of: ".,;:!?") }.map { run.startIndex..<$0 + 1 }
            }
    }

    private static func links(in text: String) -> [ByteString] {
        let scalars = Scalars(text.unicodeScalars)
        return words(in: scalars).filter { isLink($0, in: scalars) }
            .map { ByteString(String(scalars[$0])) }
    }

    private static func isLink(_ word: Range<Int>, in text: Scalars) -> Bool {
        word.contains { isDotOfHost(at: $0, in: text) } || hasScheme(text[word])
    }

    private static func hasScheme(_ word: ArraySlice<Unicode.Scalar>) -> Bool {
        guard word.contains(":") else { return false }
        let lowercased = String(word).lowercased()
        return schemes.contains { lowercased.contains($0) }
    }

    /// Returns whether a character is a dot before a possible top-level domain, or the last dot of
    /// an IPv4 address.
    private static func isDotOfHost(at index: Int, in text: Scalars) -> Bool {
        guard text[index].isOne(of: ".。．｡"), index > 0, index + 1 < text.count else { return false }
        let (before, after) = (text[index - 1], text[(index + 1)...].prefix(2))
        // IDNA accepts the full stops of East Asian scripts, but they usually end a sentence.
        guard text[index] == "." || before.isASCII && after.allSatisfy(\.isASCII) else {
            return false
        }
        guard before.mayBeLetter || before.isDigit || before.isOne(of: "-_") else { return false }
        if after.count == 2, after.allSatisfy(\.mayBeLetter) { return true }
        let address = text[..<index].suffix(12).reversed().prefix { $0.isDigit || $0 == "." }
        return text[index + 1].isDigit && address.count { $0 == "." } >= 2
    }

    /// Returns whether only punctuation that clients exclude from a link follows a word.
    private static func endsClearly(_ word: Range<Int>, in text: Scalars) -> Bool {
        let isHostOnly = !text[word].contains { $0.isOne(of: "/?#") }
        let tail = text[word.upperBound...].prefix(4).prefix { !$0.isOne(of: " \n\t") }
        return tail.count < 4
            && tail.allSatisfy { $0.isOne(of: ".,;:!?)") || isHostOnly && $0.isOne(of: "`*\"") }
    }
}

extension Unicode.Scalar {
    fileprivate var isDigit: Bool { (0x30...0x39).contains(value) }
    /// Clients differ in the non-ASCII characters that they accept in a domain name.
    fileprivate var mayBeLetter: Bool { !isASCII || properties.isAlphabetic }
    fileprivate func isOne(of all: String) -> Bool { all.unicodeScalars.contains(self) }
}

extension String {
    fileprivate init(_ scalars: ArraySlice<Unicode.Scalar>) {
        self.init(UnicodeScalarView(scalars))
    }

    /// Returns the first `count` bytes. A character that is cut becomes U+FFFD.
    func truncated(toBytes count: Int) -> String {
        String(decoding: utf8.prefix(count), as: UTF8.self)
    }
}
