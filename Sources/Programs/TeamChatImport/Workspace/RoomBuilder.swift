import ArchiveFormat
import MatrixModel
import MatrixRules
import Primitives

/// The conversion of one channel to a room.
///
/// The exported members join at the start. A former member joins before their first post and
/// leaves after their last one, and therefore cannot read what was written later.
struct RoomBuilder {
    // These limits keep the state events below 64 KiB.
    private static let adminsMax = 200
    private static let pinsMax = 1_000
    private static let topicBytesMax = 4_096

    let channel: Channel
    let workspace: Workspace
    let timeline: RoomTimeline
    let locate: (String) -> ExportFile?
    private let creator: UserID

    init(
        _ channel: Channel,
        creator: UserID,
        in workspace: Workspace,
        locate: @escaping (String) -> ExportFile?
    ) {
        (self.channel, self.creator, self.workspace, self.locate) = (
            channel, creator, workspace, locate
        )
        timeline = RoomTimeline(channel.roomID, in: workspace)
    }

    /// - Parameter children: The channels of a team.
    func write(children: [Channel]) throws {
        try create(children: children)
        for user in channel.members.sorted() { try join(user) }
        var pins: [JSONValue] = []
        try workspace.posts.forEachPost(in: channel) { post in
            timeline.microseconds = post.position.microseconds
            for user in post.participants { try join(user) }
            try append(post)
            for user in post.participants where !channel.members.contains(user) {
                if channel.lastActivity[user]?.key == post.position.key { try leave(user) }
            }
            if post.isPinned, pins.count < Self.pinsMax {
                pins.append(timeline.eventID(ofPost: post.position.key))
            } else if post.isPinned {
                try note(post, "The message is not pinned, because its room has too many pins.")
            }
        }
        if !pins.isEmpty { try set("m.room.pinned_events", ["pinned": .array(pins)]) }
        if channel.isArchived || channel.admins.isEmpty {
            try setPowerLevels(admins: channel.admins, isReadOnly: channel.isArchived)
        }
        for user in channel.members.sorted() where !workspace.users[user].isActive {
            try leave(user)
        }
        try timeline.markRead()
    }

    private func create(children: [Channel]) throws {
        let version = JSONValue.string(RoomTimeline.version.rawValue)
        let isPublic = channel.kind == .team && channel.isOpen
        try workspace.archive.add(
            .room,
            [
                "room_id": .string(channel.roomID.raw), "version": version,
                "published": .bool(isPublic),
            ]
        )
        timeline.microseconds = children.map(\.startMicroseconds).min() ?? channel.startMicroseconds
        var creation: JSONValue = ["room_version": version]
        if channel.kind == .team { creation["type"] = "m.space" }
        try set("m.room.create", creation)
        try join(creator)
        // A creator who is not an administrator has this power only until the end of the history.
        try setPowerLevels(admins: channel.admins.union([creator]), isReadOnly: false)
        var rules: JSONValue = ["join_rule": isPublic ? "public" : "invite"]
        if channel.isOpen, let team = channel.team {
            let condition: JSONValue = [
                "type": "m.room_membership", "room_id": .string(team.roomID.raw),
            ]
            rules = ["join_rule": "restricted", "allow": [condition]]
        }
        try set("m.room.join_rules", rules)
        try set("m.room.history_visibility", ["history_visibility": "shared"])
        if let name = channel.name { try set("m.room.name", ["name": .string(name.singleLine)]) }
        let topics = channel.topics.compactMap { $0 }
        let topic = topics.prefix(Set(topics).count).joined(separator: "\n").prefix(
            bytes: Self.topicBytesMax
        )
        if !topic.isEmpty { try set("m.room.topic", ["topic": .string(topic)]) }
        let link: JSONValue = ["via": [.string(workspace.server.raw)]]
        if let team = channel.team { try set("m.space.parent", link, key: team.roomID.raw) }
        for child in children { try set("m.space.child", link, key: child.roomID.raw) }
    }

    private func setPowerLevels(admins: Set<UserID>, isReadOnly: Bool) throws {
        let level: JSONValue = isReadOnly || channel.kind == .team ? 100 : 0
        let admins =
            Array(admins.intersection([creator]))
            + admins.subtracting([creator]).sorted().prefix(Self.adminsMax)
        let events: JSONValue = [
            "m.room.power_levels": 100, "m.room.history_visibility": 100, "m.room.encryption": 100,
            "m.room.tombstone": 100, "m.room.server_acl": 100, "m.room.pinned_events": level,
        ]
        let users = JSONValue.object(admins.map { JSONValue.Member($0.raw, 100) })
        try set(
            "m.room.power_levels",
            ["users": users, "events": events, "events_default": level, "invite": 0]
        )
    }

    private func set(_ type: String, _ content: JSONValue, key: String = "") throws {
        try timeline.append(type, stateKey: key, from: creator, content)
    }

    private func join(_ user: UserID) throws {
        guard timeline.membership(of: user) != .join else { return }
        var content = member(user, "join")
        if timeline.joinRules.rule == .restricted {
            content["join_authorised_via_users_server"] = .string(creator.raw)
        } else if timeline.joinRules.rule == .invite, user != creator {
            var invitation = member(user, "invite")
            if channel.kind == .direct { invitation["is_direct"] = true }
            try set("m.room.member", invitation, key: user.raw)
        }
        try timeline.append("m.room.member", stateKey: user.raw, from: user, content)
    }

    private func leave(_ user: UserID) throws {
        guard timeline.membership(of: user) == .join else { return }
        try timeline.append("m.room.member", stateKey: user.raw, from: user, member(user, "leave"))
    }

    private func member(_ user: UserID, _ membership: JSONValue) -> JSONValue {
        ["membership": membership, "displayname": .string(workspace.users.displayName(of: user))]
    }
}
