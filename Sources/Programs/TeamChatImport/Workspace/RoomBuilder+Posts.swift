import ArchiveFormat
import MatrixModel
import MessageText
import Primitives

/// The conversion of a post to events: its text, one event for each file, and its reactions.
extension RoomBuilder {
    private static let contentBytesMax = 60_000
    /// A part of a long text fits into an event with all mentions, even if every byte is escaped.
    private static let partBytesMax = 16_000
    private static let mentionsMax = 100

    func append(_ post: Post) throws {
        if post.position.microseconds > workspace.nowMicroseconds {
            try note(
                post,
                "The message's time was in the future, and is now the time of the import."
            )
        }
        let id = timeline.eventID(ofPost: post.position.key)
        let relation = try threadRelation(of: post)
        let contents =
            try textContents(of: post) + post.attachments.map { try content(of: $0, in: post) }
        for (index, var content) in contents.enumerated() {
            content["m.relates_to"] = relation
            // Without this field, names in the text would count as mentions.
            content["m.mentions"] = content["m.mentions"] ?? [:]
            try timeline.append(
                "m.room.message",
                from: post.author,
                content,
                id: index == 0 ? id : .none
            )
        }
        // Two short names can mean the same emoji.
        var seen: Set<ByteString> = []
        for (user, name) in post.reactions {
            let key = Self.emoji(named: name.singleLine)
            guard seen.insert("\(user) \(key)").inserted else { continue }
            let annotation: JSONValue = [
                "rel_type": "m.annotation", "event_id": id, "key": .string(key),
            ]
            try timeline.append("m.reaction", from: user, ["m.relates_to": annotation])
        }
    }

    func note(_ post: Post, _ reason: String) throws {
        try workspace.archive.addNote(.changed, reason, subject: post.place)
    }

    private func threadRelation(of post: Post) throws -> JSONValue? {
        guard post.thread != 0 else { return .none }
        guard try workspace.posts.hasThreadRoot(post.thread, in: channel) else {
            try note(
                post,
                "The reply is in the main timeline, because the start of its thread is missing."
            )
            return .none
        }
        let root = timeline.eventID(ofPost: post.thread)
        return [
            "rel_type": "m.thread", "event_id": root, "is_falling_back": true,
            "m.in_reply_to": ["event_id": root],
        ]
    }

    private func textContents(of post: Post) throws -> [JSONValue] {
        guard !post.text.isEmpty else { return [] }
        func printable(_ bytes: [UInt8]) -> ArraySlice<UInt8> {
            bytes.filter { $0 >= 0x20 || $0 == 0x0A || $0 == 0x09 }[...]
        }
        func message(_ body: ArraySlice<UInt8>) -> JSONValue {
            [
                "msgtype": .string(post.messageType),
                "body": .string(String(decoding: body, as: UTF8.self)),
            ]
        }
        var mentions: JSONValue = post.text.mentionsRoom ? ["room": true] : [:]
        let users = Set(post.mentions).sorted().prefix(Self.mentionsMax)
        if !users.isEmpty { mentions["user_ids"] = .array(users.map { .string($0.raw) }) }
        var plain = printable(post.text.plain)
        var content = message(plain)
        content["m.mentions"] = mentions
        if case let html = printable(post.text.html), html != plain {
            content["format"] = "org.matrix.custom.html"
            content["formatted_body"] = .string(String(decoding: html, as: UTF8.self))
        }
        if content.serialized().count <= Self.contentBytesMax { return [content] }

        try note(
            post,
            "The message was too long for one event, and is split into parts without formatting."
        )
        var parts: [JSONValue] = []
        while !plain.isEmpty {
            let part = plain.wholeScalars(bytes: Self.partBytesMax)
            parts.append(message(part))
            plain = plain[part.endIndex...]
        }
        parts[0]["m.mentions"] = mentions
        return parts
    }

    private func content(of attachment: Attachment, in post: Post) throws -> JSONValue {
        guard let file = locate(attachment.source) else {
            try workspace.archive.addNote(
                .omitted,
                "A file is not available, so its message shows only the name.",
                subject: post.place
            )
            return [
                "msgtype": "m.notice", "body": .string("File not imported: \(attachment.name)"),
            ]
        }
        let kind =
            ["image", "video", "audio"].first { attachment.contentType.hasPrefix($0) } ?? "file"
        return [
            "msgtype": .string("m.\(kind)"), "body": .string(attachment.name),
            "url": .string("mxc://\(workspace.server)/\(workspace.mediaID(of: attachment))"),
            "info": [
                "mimetype": .string(attachment.contentType), "size": .integer(Int64(file.size)),
            ],
        ]
    }

    /// Returns the emoji without a skin tone, or `:name:` for a custom emoji.
    private static func emoji(named name: String) -> String {
        // Slack writes `+1::skin-tone-2`, and Mattermost writes `+1_medium_light_skin_tone`.
        var words = name.prefix { $0 != ":" }.split(separator: "_")
        if name.hasSuffix("_skin_tone") {
            words.removeAll { ["light", "medium", "dark", "skin", "tone"].contains($0) }
        }
        return Emoji.named(words.joined(separator: "_")) ?? ":\(name):"
    }
}
