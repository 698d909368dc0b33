import MatrixModel
import MessageText

/// The text of a Mattermost post, which is Markdown with `@name` mentions and `:name:` emoji.
struct MattermostText {
    private(set) var text: SlackText
    private(set) var mentions: [UserID] = []

    private let users: UserDirectory
    /// The unread part of the rendered Markdown, in which every `<` begins a tag.
    private var rest: ArraySlice<UInt8>

    init(_ message: String, users: UserDirectory) {
        let source = String(decoding: message.utf8.filter { $0 != 0 }, as: UTF8.self)
        self.users = users
        text = SlackText(literal: source)
        rest = (Self.wouldHideText(source) ? text.html : Array(Markdown.html(source).utf8))[...]
        if rest.starts(with: "<p>".utf8),
            rest.firstRange(of: "</p>".utf8)?.upperBound == rest.endIndex
        {
            rest = rest.dropFirst(3).dropLast(4)
        }
        text.html = []
        // The number of open links and code elements, whose text stays as it is.
        var depth = 0
        while let byte = rest.popFirst() {
            let startsWord =
                text.html.last.map { !$0.isAlphanumeric && !"/:".utf8.contains($0) } ?? true
            switch Unicode.Scalar(byte) {
            case "<":
                if ["a ", "code", "pre"].contains(where: { rest.starts(with: $0.utf8) }) {
                    depth += 1
                }
                if ["/a>", "/code", "/pre"].contains(where: { rest.starts(with: $0.utf8) }) {
                    depth -= 1
                }
            case "@" where depth == 0 && startsWord: if readMention() { continue }
            case ":" where depth == 0 && startsWord: if readEmoji() { continue }
            default: break
            }
            text.html.append(byte)
        }
    }

    /// CommonMark would hide a line such as "[db1]: FAILED", and the URL of an image.
    private static func wouldHideText(_ source: String) -> Bool {
        source.utf8.contains(UInt8(ascii: "["))
            && source.split(whereSeparator: \.isNewline).contains {
                $0.first == "[" && $0.contains("]:") || $0.contains("![") && $0.contains("](")
            }
    }

    private func word(with symbols: String) -> ArraySlice<UInt8> {
        rest.prefix(64).prefix { $0.isAlphanumeric || symbols.utf8.contains($0) }
    }

    private mutating func readMention() -> Bool {
        var word = word(with: "._-")
        // Punctuation at the end can belong to the name or to the sentence.
        repeat {
            let name = String(decoding: word, as: UTF8.self).lowercased()
            if ["all", "channel", "here"].contains(name) { text.mentionsRoom = true }
            if let user = users.find(name) {
                mentions.append(user)
                text.html += users.mention(of: user).html
                rest.removeFirst(word.count)
                return true
            }
        } while word.popLast()?.isAlphanumeric == false
        return false
    }

    private mutating func readEmoji() -> Bool {
        let name = word(with: "+_-")
        guard rest.dropFirst(name.count).first == UInt8(ascii: ":"),
            let emoji = Emoji.named(String(decoding: name, as: UTF8.self))
        else { return false }
        text.html += emoji.utf8
        rest.removeFirst(name.count + 1)
        return true
    }
}
