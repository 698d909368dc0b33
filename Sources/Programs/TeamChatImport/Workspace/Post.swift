import MatrixModel
import MessageText
import Primitives

/// A message of the source with its files and reactions.
struct Post {
    /// The place in the timeline. The key is positive and identifies the post in its channel.
    typealias Position = (microseconds: Int64, key: Int64)

    /// The maximum size of a message in the export.
    static let bytesMax = 1 << 20

    /// The place in the export, for notes.
    let place: String
    let position: Position
    let author: UserID
    /// The key of the thread's first post, which precedes this post, or 0 outside a thread.
    var thread: Int64 = 0
    var messageType = "m.text"
    var text = SlackText(literal: "")
    var mentions: [UserID] = []
    var attachments: [Attachment] = []
    /// Each reaction with the short name of its emoji.
    var reactions: [(user: UserID, name: String)] = []
    var isPinned = false

    var participants: [UserID] { [author] + reactions.map(\.user) }
}

/// A file that a post refers to.
struct Attachment {
    /// The key with which the converter finds the content.
    let source: String
    let name: String
    let contentType: String
}

extension Attachment {
    private static let contentTypes = [
        "png": "image/png", "jpg": "image/jpeg", "jpeg": "image/jpeg", "gif": "image/gif",
        "webp": "image/webp", "mp4": "video/mp4", "mov": "video/quicktime", "webm": "video/webm",
        "mp3": "audio/mpeg", "m4a": "audio/mp4", "ogg": "audio/ogg", "wav": "audio/wav",
        "pdf": "application/pdf", "txt": "text/plain",
    ]

    /// Accepts only content types that are safe to display, and otherwise uses the file's name.
    init(source: String, name: String, declaredType: String? = nil) {
        let type =
            Self.contentTypes.values.first { $0 == declaredType }
            ?? Self.contentTypes[name.split(separator: ".").last?.lowercased() ?? ""]
        self.init(
            source: source,
            name: name.singleLine,
            contentType: type ?? "application/octet-stream"
        )
    }
}

/// The encoding in `PostSorter`'s temporary database.
extension Post {
    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.string(place)
        for number in [position.microseconds, position.key, thread] {
            writer.varint(UInt64(number))
        }
        writer.string(author)
        writer.string(messageType)
        writer.blob(text.plain)
        writer.blob(text.html)
        writer.bool(text.mentionsRoom)
        writer.strings(mentions)
        writer.bool(isPinned)
        writer.varint(attachments.count)
        for file in attachments {
            for field in [file.source, file.name, file.contentType] { writer.string(field) }
        }
        for reaction in reactions {
            writer.string(reaction.user)
            writer.string(reaction.name)
        }
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws {
        var reader = ByteReader(bytes)
        place = try reader.string()
        position = try (Int64(reader.varint()), Int64(reader.varint()))
        thread = try Int64(reader.varint())
        author = try reader.string()
        messageType = try reader.string()
        text.plain = try Array(reader.blob())
        text.html = try Array(reader.blob())
        text.mentionsRoom = try reader.bool()
        mentions = try reader.strings(limit: bytes.count)
        isPinned = try reader.bool()
        attachments = try (0..<reader.varint()).map { _ in
            try Attachment(
                source: reader.string(),
                name: reader.string(),
                contentType: reader.string()
            )
        }
        while !reader.isAtEnd { try reactions.append((reader.string(), reader.string())) }
    }
}
