package import MatrixModel
import Primitives

/// A message in Slack's format, from a webhook or an export, and its conversion to a Matrix message.
///
/// The server fetches no URL that a payload contains. An attachment's `fallback` appears only if
/// its quotation would be empty. A `markdown` block is read as mrkdwn if it contains an image or
/// `]:`, which CommonMark can hide.
///
/// - SeeAlso: <https://docs.slack.dev/messaging/sending-messages-using-incoming-webhooks>
package struct SlackMessage {
    private static let contentBytesMax = 60_000
    /// The largest payload whose `markdown` blocks are parsed as CommonMark. `Markdown` limits only
    /// the cost of each block.
    private static let commonMarkBytesMax = 32 << 10
    private static let richStyles = [
        ("code", "code"), ("bold", "strong"), ("italic", "em"), ("strike", "del"),
    ]

    private let payload: JSONView
    private let resolve: SlackText.MentionResolver?

    package init(_ payload: JSONView, resolve: SlackText.MentionResolver? = nil) {
        self.payload = payload
        self.resolve = resolve
    }

    /// Returns the content of the `m.room.message` event.
    ///
    /// - Throws: `M_BAD_JSON` if the payload has nothing to show.
    package func content(allowsRoomMention: Bool) throws(MatrixError) -> JSONValue {
        let text = text()
        guard !text.isEmpty else {
            throw .badJSON("The message is empty. Send `text`, `blocks` or `attachments`.")
        }
        // Removing markup can join runs of combining marks that were each within the limit.
        guard !CombiningMarks.exceedLimit(in: text.plain[...]) else {
            throw .badJSON("The message contains \(CombiningMarks.violation)")
        }
        // With `m.mentions`, even an empty one, names and "@room" in the text notify no user.
        let mentions: JSONValue = text.mentionsRoom && allowsRoomMention ? ["room": true] : [:]
        let content: JSONValue = [
            "msgtype": "m.text", "body": .string(shortened(text.plain.trimmed)),
            "m.mentions": mentions,
        ]
        var formatted = content
        formatted["format"] = "org.matrix.custom.html"
        formatted["formatted_body"] = .string(String(decoding: text.html, as: UTF8.self))
        return formatted.serialized().count <= Self.contentBytesMax ? formatted : content
    }

    /// Returns the whole message, which can be empty or too large for an event.
    package func text() -> SlackText {
        var main = blocks(of: payload)
        // In Slack, `text` is only the fallback of a message that has blocks.
        if main.isEmpty {
            main = mrkdwn(
                payload[field: "text"],
                hasStyles: payload[field: "mrkdwn"]?.bool != false
            )
        }
        let body = paragraphs([main] + list(payload[field: "attachments"]).map(attachment))
        guard !body.isEmpty else { return body }
        var label = plainText(payload[field: "username"])
        if !label.isEmpty { label.append(literal: ":".utf8) }
        return paragraphs([label.bold, body])
    }

    /// Cuts off the part of a text that does not fit into an event as a JSON string.
    private func shortened(_ text: [UInt8]) -> String {
        var size = 0
        let excess = text.firstIndex { byte in
            size += "\"\\\n\r\t".utf8.contains(byte) ? 2 : byte < 0x20 ? 6 : 1
            return size > Self.contentBytesMax
        }
        guard let excess else { return String(decoding: text, as: UTF8.self) }
        // Do not cut in front of a UTF-8 continuation byte.
        let end = text[...excess].lastIndex { $0 & 0xC0 != 0x80 } ?? 0
        return String(decoding: text[..<end], as: UTF8.self) + "…"
    }

    // MARK: Attachments

    private func attachment(_ item: JSONView) -> SlackText {
        // Without the list, Mattermost formats all parts.
        let styled = list(item[field: "mrkdwn_in"]).map(string)
        func hasStyles(_ part: String) -> Bool { styled.isEmpty || styled.contains(part) }
        let fieldsHaveStyles = hasStyles("fields")
        let fields = list(item[field: "fields"]).map { field in
            let value = mrkdwn(field[field: "value"], hasStyles: fieldsHaveStyles)
            return SlackText(
                joining: [plainText(field[field: "title"]).bold, value],
                separator: ": "
            )
        }
        let heading = [
            link(item[field: "author_link"], item[field: "author_name"]),
            link(item[field: "title_link"], item[field: "title"]).bold,
            mrkdwn(item[field: "text"], hasStyles: hasStyles("text")),
        ]
        let ending = [
            blocks(of: item), link(item[field: "image_url"], nil),
            inline(list(item[field: "actions"])),
            mrkdwn(item[field: "footer"]),
        ]
        var body = lines(heading + fields + ending)
        if body.isEmpty { body = mrkdwn(item[field: "fallback"]) }
        let circle = SlackText(literal: Emoji.circle(colour: string(item[field: "color"])) ?? "")
        return paragraphs([
            mrkdwn(item[field: "pretext"], hasStyles: hasStyles("pretext")),
            SlackText(joining: [circle, body], separator: " ").enclosed(in: "blockquote"),
        ])
    }

    // MARK: Blocks

    private func blocks(of parent: JSONView) -> SlackText {
        paragraphs(list(parent[field: "blocks"]).map(element))
    }

    /// Converts a block, a block element or a text object. The JSON parser limits the recursion.
    private func element(_ item: JSONView?) -> SlackText {
        guard let item, item.kind == .object else { return mrkdwn(item) }
        let children = list(item[field: "elements"])
        switch item[field: "type"]?.string {
        case "mrkdwn": return mrkdwn(item[field: "text"])
        case "plain_text":
            return MrkdwnParser.parse(
                string(item[field: "text"]),
                item[field: "emoji"]?.bool == false ? [] : .emoji
            )
        case "raw_text": return richText(item)
        case "markdown": return commonMark(string(item[field: "text"]))
        case "header": return element(item[field: "text"]).bold
        case "context", "actions": return inline(children)
        case "image", "video":
            let link = link(
                item[field: "image_url"] ?? item[field: "video_url"],
                item[field: "alt_text"]
            )
            return lines([element(item[field: "title"]), link, element(item[field: "description"])])
        case "button":
            // A button without a URL needs a Slack app to handle the click.
            guard item[field: "url"]?.string != nil else { return SlackText() }
            return link(
                item[field: "url"],
                item[field: "text"]?[field: "text"] ?? item[field: "text"]
            )
        case "table": return lines(list(item[field: "rows"]).map { inline(list($0)) })
        case "rich_text_list":
            let isOrdered = item[field: "style"]?.string == "ordered"
            let depth = Int(min(max(item[field: "indent"]?.integer ?? 0, 0), 8))
            let indent = String(repeating: "\u{2003}", count: depth)
            let items = zip(((item[field: "offset"]?.integer ?? 0) + 1)..., children).map {
                number,
                child in
                let marker = SlackText(literal: indent + (isOrdered ? "\(number)." : "•"))
                return SlackText(joining: [marker, element(child)], separator: " ")
            }
            return lines(items)
        case "rich_text":
            return children.map(element).reduce(into: SlackText()) { text, part in
                // A section in front of a list ends with its own line break.
                if !text.isEmpty, !part.isEmpty, text.plain.last != 0x0A {
                    text.append(literal: [0x0A])
                }
                text.append(part)
            }
        case "rich_text_section": return richText(children)
        case "rich_text_quote": return richText(children).enclosed(in: "blockquote")
        case "rich_text_preformatted": return SlackText(codeBlock: richText(children).plain)
        default:
            // This includes `section`. An unknown block also shows its text.
            let texts = ["title", "label", "text", "body"].compactMap { item[field: $0] }
            let parts = (texts + list(item[field: "fields"]) + children).map(element)
            return lines(parts + [element(item[field: "accessory"])])
        }
    }

    private func richText(_ items: [JSONView]) -> SlackText {
        items.reduce(into: SlackText()) { $0.append(richText($1)) }
    }

    private func richText(_ item: JSONView) -> SlackText {
        let label = SlackText(
            literal: string(item[field: "text"] ?? item[field: "fallback"] ?? item[field: "value"])
        )
        let text =
            switch item[field: "type"]?.string {
            case "link": SlackText(link: string(item[field: "url"]), label: label)
            case "emoji": MrkdwnParser.parse(":\(string(item[field: "name"])):", .emoji)
            case "broadcast": MrkdwnParser.parse("<!\(item[field: "range"]?.string ?? "channel")>")
            case "user", "usergroup":
                mention("@" + string(item[field: "user_id"] ?? item[field: "usergroup_id"]))
            case "channel": mention("#" + string(item[field: "channel_id"]))
            default: label
            }
        return Self.richStyles.filter { item[field: "style"]?[field: $0.0]?.bool == true }
            .reduce(text) { $0.enclosed(in: $1.1) }
    }

    private func mention(_ id: String) -> SlackText { resolve?(id) ?? SlackText(literal: id) }

    private func commonMark(_ source: String) -> SlackText {
        // CommonMark would hide a line such as "[db1]: FAILED", and the URL of an image.
        guard payload.rawBytes.count <= Self.commonMarkBytesMax, !source.contains("]:"),
            !source.contains("![")
        else { return MrkdwnParser.parse(source) }
        return SlackText(plain: Array(source.utf8), html: Array(Markdown.html(source).utf8))
    }

    // MARK: Values

    /// Returns the elements of an array. PowerShell writes an array of one object as that object.
    private func list(_ value: JSONView?) -> [JSONView] {
        guard let value else { return [] }
        return value.isArray ? Array(value.elements) : value.kind == .object ? [value] : []
    }

    /// Returns a string, or the JSON of another value, which scripts often send in a field.
    private func string(_ value: JSONView?) -> String {
        guard let value, value.kind != .null else { return "" }
        return value.string ?? String(decoding: value.rawBytes, as: UTF8.self)
    }

    private func mrkdwn(_ value: JSONView?, hasStyles: Bool = true) -> SlackText {
        MrkdwnParser.parse(string(value), hasStyles ? .all : [.emoji, .links], resolve: resolve)
    }

    private func plainText(_ value: JSONView?) -> SlackText {
        MrkdwnParser.parse(string(value), .emoji)
    }

    private func link(_ url: JSONView?, _ label: JSONView?) -> SlackText {
        let url = String(decoding: MrkdwnParser.parse(string(url), []).plain, as: UTF8.self)
        return url.isEmpty
            ? mrkdwn(label, hasStyles: false) : SlackText(link: url, label: plainText(label))
    }

    private func inline(_ items: [JSONView]) -> SlackText {
        SlackText(joining: items.map(element), separator: " · ")
    }

    private func lines(_ parts: [SlackText]) -> SlackText {
        SlackText(joining: parts, separator: "\n")
    }

    private func paragraphs(_ parts: [SlackText]) -> SlackText {
        SlackText(joining: parts, separator: "\n\n")
    }
}

extension JSONView {
    /// The last member with this name in any case, which is the member that Mattermost reads.
    fileprivate subscript(field name: String) -> JSONView? {
        Array(members).last { $0.name.string?.lowercased() == name }?.value
    }
}
