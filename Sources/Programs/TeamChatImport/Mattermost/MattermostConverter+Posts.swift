import ArchiveFormat
import MatrixModel
import MessageText
import Platform

extension MattermostConverter {
    private static let membershipTypes = [
        "system_join_", "system_guest_join_", "system_leave_", "system_add_", "system_remove_",
    ]

    /// Adds a post and its replies.
    func addThread(_ record: JSONView, at place: String, to channel: Channel) throws {
        let root = try addPost(record, at: place, to: channel, root: (0, 0))
        for (number, reply) in zip(1..., record[list: "replies"]) {
            _ = try addPost(reply, at: "\(place), reply \(number)", to: channel, root: root)
        }
    }

    private func addPost(
        _ record: JSONView,
        at place: String,
        to channel: Channel,
        root: Post.Position
    ) throws -> Post.Position {
        lastKey += 1
        let time = record[number: "create_at"] * 1_000
        // The clocks of a cluster can put a reply before the start of its thread.
        let position = (max(time, root.microseconds), lastKey)
        let type = record[text: "type"] ?? ""
        if record.rawBytes.count - (record["replies"]?.rawBytes.count ?? 0) > Post.bytesMax {
            try workspace.omitMessage(at: place, "is larger than 1 MiB")
        } else if position.0 == 0 {
            try workspace.omitMessage(at: place, "has no valid time")
        } else if Self.membershipTypes.contains(where: { type.hasPrefix($0) }) {
            try workspace.omitMessage(at: place, "only announces that a user joined or left")
        } else {
            var post = Post(
                place: place,
                position: position,
                author: try author(of: record),
                thread: root.key
            )
            if type.hasPrefix("system_") { post.messageType = "m.notice" }
            try setText(of: &post, from: record)
            post.isPinned = record[flag: "is_pinned"]
            post.reactions = try record[list: "reactions"].map {
                (try author(of: $0), $0[text: "emoji_name"] ?? "")
            }
            post.attachments = record[list: "attachments"].map { attachment in
                let path = attachment[text: "path"] ?? ""
                // A path outside `data` could attach the export itself, with all private messages.
                let source =
                    export["data/" + path] == nil && path.hasPrefix("data/") ? path : "data/" + path
                return Attachment(source: source, name: Files.name(of: path))
            }
            if time < root.microseconds {
                let reason = "The reply was older than its thread, and now has the thread's time."
                try workspace.archive.addNote(.changed, reason, subject: place)
            }
            try workspace.add(post, to: channel)
        }
        return position
    }

    private func author(of record: JSONView) throws -> UserID {
        try workspace.users.resolve(record[text: "user"] ?? "(unknown)")
    }

    private func setText(of post: inout Post, from record: JSONView) throws {
        let message = MattermostText(record[text: "message"] ?? "", users: workspace.users)
        var parts = [message.text]
        // A webhook posts as its owner, but under another name and with Slack's attachments.
        if let attachments = record["props"]?["attachments"] {
            let payload: JSONValue = ["attachments": JSONValue(attachments)]
            parts.append(SlackMessage(try ExportJSON.view(of: payload)).text())
        }
        if let name = record["props"]?[text: "override_username"] {
            parts.insert(SlackText(literal: name + ":"), at: 0)
        }
        (post.text, post.mentions) = (SlackText(joining: parts, separator: "\n"), message.mentions)
    }
}
