import ArchiveFormat
import MatrixModel
import MessageText
import Primitives

extension SlackConverter {
    private static let membershipSubtypes = [
        "channel_join", "channel_leave", "group_join", "group_leave",
    ]
    private static let richTextTypes = ["text", "link", "emoji", "broadcast", "canvas"]
    private static let noticePrefixes = ["bot_", "channel_", "group_", "pinned_", "unpinned_"]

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
        (post.text, post.mentions) = text(of: try visiblePart(of: message, by: post.author))
        if subtype == "me_message" { post.messageType = "m.emote" }
        if Self.noticePrefixes.contains(where: { subtype.hasPrefix($0) }) {
            post.messageType = "m.notice"
        }
        if let root = Self.microseconds(message["thread_ts"]), root < time { post.thread = root }
        if subtype == "thread_broadcast" {
            try workspace.archive.addNote(
                .changed,
                "A reply that was also sent to the channel appears only in its thread.",
                subject: place
            )
        }
        var shared = message[list: "files"]
        var reactions = message[list: "reactions"]
        // Before 2018, a message had at most one file, and its reactions belonged to that file.
        if shared.isEmpty, subtype == "file_share", let file = message["file"] {
            shared = [file]
            reactions += file[list: "reactions"]
        }
        let ids = [message[text: "ts"]] + shared.map { $0[text: "id"] }
        post.isPinned =
            !message[list: "pinned_to"].isEmpty
            || pins[channel.roomID]?.isDisjoint(with: ids.compactMap { $0 }) == false
        for reaction in reactions {
            let name = (reaction[text: "name"] ?? "").singleLine
            post.reactions += try reaction[texts: "users"].map {
                (try workspace.users.resolve($0), name)
            }
        }
        var texts = [post.text]
        for file in shared {
            let canvas =
                file[text: "mode"] == "quip" ? file[text: "title"].map { $0 + ".html" } : nil
            let name = canvas ?? file[text: "name"] ?? file[text: "title"] ?? "(no name)"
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
                ?? message[text: "bot_id"].map { "Bot \($0)" }
        )
    }

    /// Removes a `username` that only repeats the author, and rich text that has unknown elements
    /// or IDs. The message's `text` is then shown, which contains their labels.
    private func visiblePart(of message: JSONView, by author: UserID) throws -> JSONView {
        func isKnown(_ item: JSONView) -> Bool {
            if let children = item["elements"] { return children.elements.allSatisfy(isKnown) }
            return switch item[text: "type"] {
            case "user": workspace.users.find(item[text: "user_id"] ?? "") != nil
            case "channel": channelLinks[ByteString(item[text: "channel_id"] ?? "")] != nil
            case let type: Self.richTextTypes.contains(type ?? "")
            }
        }
        let blocks = message[list: "blocks"]
        var hidden: [String] = []
        if !blocks.allSatisfy(isKnown), blocks.allSatisfy({ $0[text: "type"] == "rich_text" }),
            message[text: "text"] != nil
        {
            hidden.append("blocks")
        }
        if let name = message[text: "username"],
            message[text: "subtype"] != "bot_message"
                || name == workspace.users.displayName(of: author)
        {
            hidden.append("username")
        }
        guard !hidden.isEmpty else { return message }
        var copy = JSONValue(message)
        for field in hidden { copy[field] = .none }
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
