import ArchiveFormat
import Encryption
import MatrixModel
import MessageText
import Platform
import Primitives
import Projections

/// The users, channels and posts of an export, independent of its source.
///
/// A converter adds the whole export and then calls `write`. Until then the archive receives only
/// notes, so an invalid export does not change the target server.
final class Workspace {
    let server: ServerName
    let archive: ArchiveWriter
    let users: UserDirectory
    let posts: PostSorter
    let nowMicroseconds = Int64(WallTime.now.milliseconds) * 1_000

    private let partitions: PartitionMap
    private let salt = (0..<32).map { _ in UInt8.random(in: 0...255) }
    private var channels: [Channel] = []
    private var postCount = 0

    init(source: String, userMap: String?, target: ConversionTarget, output: Int32) throws {
        guard let server = target.serverName.flatMap({ ServerName($0) }) else {
            throw ArchiveFailure(
                "The server name is missing or invalid. Set it with --server-name."
            )
        }
        let map = try UserMap(userMap, server: server)
        self.server = server
        partitions = PartitionMap(count: target.partitions)
        archive = try ArchiveWriter(to: output, serverName: server.raw, source: source)
        users = UserDirectory(map: map, server: server, archive: archive)
        posts = try PostSorter()
    }

    /// Returns 32 bytes for an identifier. They are constant during one conversion, but cannot be
    /// guessed and reveal nothing about `name`.
    func opaqueID(_ name: String) -> [UInt8] { Digest(of: salt + name.utf8).bytes }

    func mediaID(of attachment: Attachment) -> String {
        hexadecimal(opaqueID("file \(attachment.source)").prefix(16))
    }

    /// Adds a private channel without members.
    func addChannel(_ kind: Channel.Kind, label: String) -> Channel {
        var roomID: RoomID
        repeat {
            let random = (0..<12).map { _ in UInt8.random(in: 0...255) }
            roomID = RoomID(trusted: "!\(hexadecimal(random)):\(server)")
        } while !partitions.isShared(partitions.partition(of: roomID))
        let channel = Channel(
            number: Int64(channels.count),
            roomID: roomID,
            kind: kind,
            label: label.singleLine
        )
        channels.append(channel)
        return channel
    }

    /// Adds a channel that has posts or members, but no record of its own.
    func addUnlistedChannel(named name: String, in team: Channel) throws -> Channel {
        let channel = addChannel(.channel, label: name)
        (channel.name, channel.team, channel.admitsAuthors) = (name, team, true)
        try noteUnclearPrivacy(of: channel)
        return channel
    }

    func noteUnclearPrivacy(of channel: Channel) throws {
        try archive.addNote(
            .changed,
            "The channel's privacy is unclear, so the room is private.",
            subject: channel.label
        )
    }

    func add(_ post: Post, to channel: Channel) throws {
        guard !post.text.isEmpty || !post.attachments.isEmpty else {
            return try omitMessage(at: post.place, "has neither text nor files")
        }
        guard try posts.insert(post, in: channel) else {
            return try omitMessage(at: post.place, "has the same ID as an earlier message")
        }
        postCount += 1
        channel.startMicroseconds = min(channel.startMicroseconds, post.position.microseconds)
        if channel.admitsAuthors { channel.members.insert(post.author) }
        for user in post.participants where channel.lastActivity[user] ?? (0, 0) < post.position {
            channel.lastActivity[user] = post.position
        }
    }

    /// Lists a message that is not imported. `predicate` continues "The message".
    func omitMessage(at place: String, _ predicate: String) throws {
        try archive.addNote(.omitted, "The message \(predicate).", subject: place)
    }

    /// Writes all records and finishes the archive.
    ///
    /// - Parameter locate: Returns the content for an attachment's source, if it is available.
    func write(locate: @escaping (String) -> ExportFile?) throws {
        var rooms: [(channel: Channel, creator: UserID)] = []
        for channel in channels {
            if channel.kind == .direct, channel.lastActivity.isEmpty {
                try archive.addNote(
                    .omitted,
                    "The direct chat has no messages.",
                    subject: channel.label
                )
            } else {
                rooms.append((channel, try settleMembers(of: channel)))
            }
        }
        try users.writeAccounts()
        try posts.forEachAttachment { attachment, post in
            guard let file = locate(attachment.source) else { return }
            let fields: JSONValue = [
                "media_id": .string(mediaID(of: attachment)), "user_id": .string(post.author.raw),
                "content_type": .string(attachment.contentType),
                "filename": .string(attachment.name),
                "created_ts": .integer(min(post.position.microseconds, nowMicroseconds) / 1_000),
            ]
            try file.stream { try archive.addMedia(fields, size: file.size, read: $0) }
        }
        let children = Dictionary(grouping: channels) { $0.team?.number }
        for (channel, creator) in rooms {
            try RoomBuilder(channel, creator: creator, in: self, locate: locate).write(
                children: children[channel.number] ?? []
            )
        }
        try writeAccountItems(for: rooms.map(\.channel))
        if postCount > 0 {
            try archive.addNote(.notice, "The message is imported.", count: postCount)
        }
        try archive.addNote(
            .notice,
            "Passwords, profile pictures, custom emoji, preferences and integrations are not imported."
        )
        try archive.finish()
    }

    /// Determines the final members and administrators of a room, and returns its creator.
    private func settleMembers(of channel: Channel) throws -> UserID {
        if channel.kind == .direct {
            channel.admins = channel.members
            return try channel.members.filter { users[$0].isActive }.min() ?? channel.members.min()
                ?? users.caretaker()
        }
        let staff = channel.members.filter { users[$0].isActiveStaff }
        // In a space, a guest would see all staff.
        channel.members =
            channel.kind == .team ? staff : channel.members.filter { users[$0].isActive }
        channel.admins = staff.filter { channel.admins.contains($0) || users[$0].isAdmin }
        if let admin = channel.admins.min() { return admin }
        let creator = try staff.min() ?? users.caretaker()
        channel.members.insert(creator)
        let reason =
            staff.isEmpty
            ? "The room has no staff, so a locked account stays in it."
            : "The room has no administrator. Use `warbler room appoint`."
        try archive.addNote(.changed, reason, subject: "\(channel.label) \(channel.roomID)")
        return creator
    }

    private func writeAccountItems(for rooms: [Channel]) throws {
        // Neither source allows larger group chats.
        let groupSizeMax = 9
        var chats: [UserID: [UserID: [JSONValue]]] = [:]
        for room in rooms {
            let roomID = JSONValue.string(room.roomID.raw)
            for user in room.lastActivity.keys.sorted()
            where !room.members.contains(user) && users[user].isActive {
                try archive.add(.forgottenRoom, ["user_id": .string(user.raw), "room_id": roomID])
            }
            guard room.kind == .direct, room.members.count <= groupSizeMax else { continue }
            for user in room.members where users[user].isActive {
                for partner in room.members where partner != user || room.members.count == 1 {
                    chats[user, default: [:]][partner, default: []].append(roomID)
                }
            }
        }
        for (user, partners) in chats.sorted(by: { $0.key < $1.key }) {
            let content = partners.sorted { $0.key < $1.key }.map {
                JSONValue.Member($0.key.raw, .array($0.value))
            }
            try archive.add(
                .accountData,
                ["user_id": .string(user.raw), "type": "m.direct", "content": .object(content)]
            )
        }
    }
}
