package import MatrixModel
import Primitives

/// The payload of an incoming webhook in Slack's format, and its conversion to a Matrix message.
///
/// Unknown fields and blocks are ignored, and the server fetches no URL that a payload contains.
///
/// - SeeAlso: <https://docs.slack.dev/messaging/sending-messages-using-incoming-webhooks>
package struct SlackMessage {
    /// The length at which the text is cut off. An event has room for the text and its HTML.
    private static let textBytesMax = 16_000
    private static let contentBytesMax = 60_000

    private let text: SlackText

    /// Converts a payload.
    ///
    /// - Throws: `M_BAD_JSON` if the payload has nothing to show.
    package init(_ payload: JSONView) throws(MatrixError) {
        var main = Self.blocks(of: payload)
        // In Slack, `text` is only the fallback of a message that has blocks.
        if main.isEmpty { main = Self.mrkdwn(payload["text"]) }
        let attachments = Self.list(payload["attachments"]).map { Self.attachment($0) }
        let body = Self.paragraphs([main] + attachments)
        guard !body.isEmpty else {
            throw .badJSON("The message is empty. Send `text`, `blocks` or `attachments`.")
        }
        var label = Self.literal(payload["username"])
        if !label.isEmpty { label.append(SlackText(literal: ":")) }
        text = Self.paragraphs([label.bold, body])
    }

    /// Returns the content of the `m.room.message` event.
    package func content(allowsRoomMention: Bool) throws(MatrixError) -> JSONValue {
        let (plain, markdown) = (text.plain.trimmed, text.markdown.trimmed)
        // Removing markup can join runs of combining marks that were each within the limit.
        guard !CombiningMarks.exceedLimit(in: plain[...]),
            !CombiningMarks.exceedLimit(in: markdown[...])
        else { throw .badJSON("The message contains \(CombiningMarks.violation)") }
        // With `m.mentions`, even an empty one, names and "@room" in the text notify no user.
        let mentions: JSONValue = text.mentionsRoom && allowsRoomMention ? ["room": true] : [:]
        let content: JSONValue = [
            "msgtype": "m.text", "body": .string(Self.shortened(plain)), "m.mentions": mentions,
        ]
        guard plain.count <= Self.textBytesMax, markdown.count <= Self.contentBytesMax else {
            return content
        }
        var formatted = content
        formatted["format"] = "org.matrix.custom.html"
        formatted["formatted_body"] = .string(
            Markdown.html(String(decoding: markdown, as: UTF8.self))
        )
        return formatted.serialized().count <= Self.contentBytesMax ? formatted : content
    }

    private static func shortened(_ text: [UInt8]) -> String {
        guard text.count > textBytesMax else { return String(decoding: text, as: UTF8.self) }
        // Do not cut in front of a UTF-8 continuation byte.
        let end = text[...textBytesMax].lastIndex { $0 & 0xC0 != 0x80 } ?? 0
        return String(decoding: text[..<end], as: UTF8.self) + "…"
    }

    // MARK: Attachments

    private static func attachment(_ attachment: JSONView) -> SlackText {
        let fields = list(attachment["fields"]).map {
            SlackText(joining: [literal($0["title"]).bold, mrkdwn($0["value"])], separator: ": ")
        }
        let heading = [
            link(attachment["author_link"], attachment["author_name"]),
            link(attachment["title_link"], attachment["title"]).bold, mrkdwn(attachment["text"]),
        ]
        let ending = [
            blocks(of: attachment), link(attachment["image_url"], nil),
            inline(list(attachment["actions"])), mrkdwn(attachment["footer"]),
        ]
        var body = lines(heading + fields + ending)
        if body.isEmpty { body = mrkdwn(attachment["fallback"]) }
        return paragraphs([mrkdwn(attachment["pretext"]), body.quoted])
    }

    // MARK: Blocks

    private static func blocks(of parent: JSONView) -> SlackText {
        paragraphs(list(parent["blocks"]).map { element($0) })
    }

    /// Converts a block, a block element or a text object. The JSON parser limits the recursion.
    private static func element(_ item: JSONView?) -> SlackText {
        guard let item else { return SlackText() }
        let children = list(item["elements"])
        switch item["type"]?.string {
        case "mrkdwn": return mrkdwn(item["text"])
        case "plain_text", "text": return literal(item["text"])
        case "markdown": return SlackText(markdown: item["text"]?.string ?? "")
        case "header": return element(item["text"]).bold
        case "section":
            let fields = list(item["fields"]).map { element($0) }
            return lines([element(item["text"])] + fields + [element(item["accessory"])])
        case "context", "actions": return inline(children)
        case "image": return link(item["image_url"], item["alt_text"])
        case "button":
            // A button without a URL needs a Slack app to handle the click.
            guard item["url"]?.string != nil else { return SlackText() }
            return link(item["url"], item["text"]?["text"] ?? item["text"])
        case "link": return link(item["url"], item["text"])
        case "emoji": return SlackText(literal: ":\(item["name"]?.string ?? ""):")
        case "broadcast": return SlackText(mrkdwn: "<!channel>")
        case "rich_text", "rich_text_list": return lines(children.map { element($0) })
        case "rich_text_section", "rich_text_quote", "rich_text_preformatted":
            return children.reduce(into: SlackText()) { $0.append(element($1)) }
        default: return SlackText()
        }
    }

    // MARK: Values

    private static func list(_ value: JSONView?) -> [JSONView] {
        guard let value, value.isArray else { return [] }
        return Array(value.elements)
    }

    /// Returns a string, or the text of a number, which scripts often send as a field's value.
    private static func string(_ value: JSONView?) -> String {
        guard let value, value.kind == .number else { return value?.string ?? "" }
        return String(decoding: value.rawBytes, as: UTF8.self)
    }

    private static func mrkdwn(_ value: JSONView?) -> SlackText { SlackText(mrkdwn: string(value)) }

    private static func literal(_ value: JSONView?) -> SlackText {
        SlackText(literal: string(value))
    }

    private static func link(_ url: JSONView?, _ label: JSONView?) -> SlackText {
        let url = string(url)
        return url.isEmpty ? literal(label) : SlackText(link: url, label: label?.string)
    }

    private static func inline(_ items: [JSONView]) -> SlackText {
        SlackText(joining: items.map { element($0) }, separator: " · ")
    }

    private static func lines(_ parts: [SlackText]) -> SlackText {
        SlackText(joining: parts, separator: "\n")
    }

    private static func paragraphs(_ parts: [SlackText]) -> SlackText {
        SlackText(joining: parts, separator: "\n\n")
    }
}
