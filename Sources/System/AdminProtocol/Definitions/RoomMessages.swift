package import Homeserver
package import MatrixModel

// The arguments and results of the room commands. They never contain message content.

/// The arguments of `room.list`.
package struct RoomListRequest: Codable, Sendable {
    /// Text that the name or the main alias must contain, or a complete alias or room ID.
    package var search: String?
    package var kind: RoomKind?
    /// Selects the rooms that have received no event for this number of days.
    package var inactiveDays: Int64?
    /// Selects the rooms that need an administrator, which excludes direct and archived rooms.
    package var withoutAdministrator: Bool?
    /// The order, which is `id` by default.
    package var sort: RoomOrder?
    package var descending: Bool?
    /// The value of `next` in the previous result.
    package var after: String?
    /// The maximum number of rooms, from 1 to 1,000. The default is 100.
    package var limit: Int64?
    package init(search: String? = nil, after: String? = nil, limit: Int64? = nil) {
        (self.search, self.after, self.limit) = (search, after, limit)
    }
}

/// A room in the result of `room.list` or `room.show`.
package struct RoomSummary: Codable, Sendable {
    package let roomID: RoomID
    @Nullable package var name: String?
    /// The main alias, as the room's state names it.
    @Nullable package var alias: String?
    /// The kind of room.
    package var kind: RoomKind
    /// The time of the newest stored event.
    @Nullable package var lastActiveAt: Int64?
    package var joinedMembers: Int64 = 0
    /// The size of the room: the number of events that it has received, including expired events.
    package var events: Int64 = 0
    /// Whether the room uses end-to-end encryption.
    package var encrypted = false
    /// The region that commits the room's writes, or nil if no placement policy applies.
    @Nullable package var region: String?
    /// The effective lifetime of messages, such as `90d` or `forever`.
    package var retention = "forever"
    /// Whether the room is under a legal hold.
    package var held = false
    package var archived = false
    /// Whether the room's key was destroyed.
    package var erased = false
    package init(roomID: RoomID, kind: RoomKind) { (self.roomID, self.kind) = (roomID, kind) }
}

/// The result of `room.list`.
package struct RoomListResponse: Codable, Sendable {
    package let rooms: [RoomSummary]
    /// The number of matching rooms on all pages.
    package let total: Int64
    /// The value of `after` for the next page, or nil if this page is the last.
    package let next: String?
    package init(rooms: [RoomSummary], total: Int, next: String? = nil) {
        (self.rooms, self.total, self.next) = (rooms, Int64(total), next)
    }
}

/// The arguments of `room.show`.
package struct RoomShowRequest: Codable, Sendable {
    /// A room ID or an alias.
    package var roomID: String
    /// The value of `next` in the previous result.
    package var after: String?
    /// The maximum number of members, from 1 to 1,000. The default is 100.
    package var limit: Int64?
    package init(roomID: String, after: String? = nil, limit: Int64? = nil) {
        (self.roomID, self.after, self.limit) = (roomID, after, limit)
    }
}

/// A member of a room. `membership` is `join`, `invite`, `knock` or `ban`.
package struct RoomMemberSummary: Codable, Sendable {
    package let userID: UserID
    package let membership: String
    package let displayName: String?
    /// A linked group that contains the user, who therefore cannot be removed from the room.
    package var group: String?
    package init(userID: UserID, membership: String, displayName: String?) {
        (self.userID, self.membership, self.displayName) = (userID, membership, displayName)
    }
}

/// The result of `room.show`, with one page of members in the order of their user IDs.
package struct RoomDetailsResponse: Codable, Sendable {
    @Flattened package var summary: RoomSummary
    package let partition: String
    package let version: String
    package let creator: String
    /// Whether the room directory lists the room.
    package let published: Bool
    package let aliases: [String]
    /// The Matrix join rule, such as `invite`.
    package var joinRule: String?
    /// The user IDs of the joined members who administer the room.
    package var administrators: [String] = []
    /// The linked groups.
    package var groups: [RoomGroupSummary] = []
    package var members: [RoomMemberSummary] = []
    /// The value of `after` for the next page of members, or nil if this page is the last.
    package var next: String?
    package init(
        summary: RoomSummary,
        partition: String,
        version: String,
        creator: String,
        published: Bool,
        aliases: [String]
    ) {
        (self.partition, self.version, self.creator) = (partition, version, creator)
        (self.published, self.aliases) = (published, aliases)
        self.summary = summary
    }
}
