import ArchiveFormat
import MatrixModel
import MessageText
import Primitives

extension SlackConverter {
    private static let membershipSubtypes = [
        "channel_join", "channel_leave", "group_join", "group_leave",
    ]
    private static let richTextTypes = ["text", "link", "emoji", "user", "channel", "broadcast"]

    func addMessage(_ message: JSONView, at place: String, to channel: Channel) throws {
        let subtype = message[text: "subtype"] ?? ""
        guard message.rawBytes.count <= Post.bytesMax else {
            return try workspace.omitMessage(at: place, "is larger than 1 MiB")
        }
        guard let time = Self.microseconds(message["ts"]) else {
            return try workspace.omitMessage(at: place, "has no valid time")
        }
        guard !Self.membershipSubtypes.contains(subtype) else {
            return try workspace.omitMessage(at: place, "only announces that a user joined or left")
        }
        // Workspaces that retain edits and deletions export text that users can no longer see.
        guard subtype != "message_changed", subtype != "message_deleted" else {
            return try workspace.omitMessage(at: place, "is the record of an edit or a deletion")
        }
        var post = Post(place: place, position: (time, time), author: try author(of: message))
        (post.text, post.mentions) = text(of: try Self.withoutUnknownRichText(message))
        if subtype == "me_message" { post.messageType = "m.emote" }
        if subtype == "bot_message" { post.messageType = "m.notice" }
        if let root = Self.microseconds(message["thread_ts"]), root < time { post.thread = root }
        if subtype == "thread_broadcast" {
            try workspace.archive.addNote(
                .changed,
                "A reply that was also sent to the channel appears only in its thread.",
                subject: place
            )
        }
        post.isPinned =
            !message[list: "pinned_to"].isEmpty || pins[channel.roomID]?.contains(time) == true
        for reaction in message[list: "reactions"] {
            let name = (reaction[text: "name"] ?? "").singleLine
            post.reactions += try reaction[texts: "users"].map {
                (try workspace.users.resolve($0), name)
            }
        }
        var shared = message[list: "files"]
        // Before 2018, a message had at most one file.
        if shared.isEmpty, subtype == "file_share", let file = message["file"] { shared = [file] }
        var texts = [post.text]
        for file in shared {
            let name = file[text: "name"] ?? file[text: "title"] ?? "(no name)"
            if file[flag: "is_external"],
                let url = file[text: "external_url"] ?? file[text: "url_private"]
            {
                texts.append(Self.withoutTokens(SlackText(literal: "\(name): \(url)")))
            } else {
                let source = try files.request(file, at: place)
                post.attachments.append(
                    Attachment(source: source, name: name, declaredType: file[text: "mimetype"])
                )
            }
        }
        post.text = SlackText(joining: texts, separator: "\n")
        try workspace.add(post, to: channel)
    }

    func text(of message: JSONView) -> (text: SlackText, mentions: [UserID]) {
        var mentions: [UserID] = []
        let message = SlackMessage(message) { [channelLinks, users = workspace.users] id in
            let key = String(id.dropFirst())
            if id.hasPrefix("#") { return channelLinks[ByteString(key)] }
            guard id.hasPrefix("@"), let user = users.find(key) else { return nil }
            mentions.append(user)
            return users.mention(of: user)
        }
        let text = Self.withoutTokens(message.text())
        return (text, mentions)
    }

    private func author(of message: JSONView) throws -> UserID {
        let key =
            message[text: "user"] ?? message["comment"]?[text: "user"] ?? message[text: "bot_id"]
        let name =
            message["user_profile"]?[text: "real_name"] ?? message["bot_profile"]?[text: "name"]
        return try workspace.users.resolve(
            key ?? "unknown",
            displayName: name ?? message[text: "username"]
        )
    }

    /// Removes rich text that has other elements, such as user groups. The message's `text` is
    /// then shown, which contains their labels.
    private static func withoutUnknownRichText(_ message: JSONView) throws -> JSONView {
        func isKnown(_ item: JSONView) -> Bool {
            item["elements"]?.elements.allSatisfy(isKnown)
                ?? richTextTypes.contains(item[text: "type"] ?? "")
        }
        let blocks = message[list: "blocks"]
        guard !blocks.allSatisfy(isKnown), blocks.allSatisfy({ $0[text: "type"] == "rich_text" }),
            message[text: "text"] != nil
        else { return message }
        var copy = JSONValue(message)
        copy["blocks"] = .none
        return try ExportJSON.view(of: copy)
    }

    /// Removes the token that Slack adds to file URLs, which opens every file of the export.
    private static func withoutTokens(_ text: SlackText) -> SlackText {
        func stripped(_ bytes: [UInt8]) -> [UInt8] {
            let parts = bytes.split(separator: UInt8(ascii: "="), omittingEmptySubsequences: false)
                .map { part in
                    part.starts(with: "xoxe-".utf8)
                        ? part.drop { $0.isAlphanumeric || $0 == UInt8(ascii: "-") } : part
                }
            return Array(parts.joined(separator: "=".utf8))
        }
        var text = text
        (text.plain, text.html) = (stripped(text.plain), stripped(text.html))
        return text
    }
}

extension UInt8 {
    /// Whether this is an ASCII letter or digit.
    var isAlphanumeric: Bool { (0x30...0x39).contains(self) || (0x61...0x7A).contains(self | 0x20) }
}
