package import MatrixModel

// The arguments and results of the commands that change rooms. An argument `room_id` is a room ID
// or an alias.

/// The arguments of `room.create`.
package struct RoomCreateRequest: Codable, Sendable {
    package var name: String
    package var topic: String?
    /// A complete alias on this server, or its localpart.
    package var alias: String?
    /// Whether every user can find and join the room.
    package var `public`: Bool?
    /// Whether to create a space.
    package var space: Bool?
    /// The ID or an alias of the space that lists the room.
    package var parent: String?
    /// The user who becomes the first member and administrator.
    package var administrator: String?
    package init(name: String) { self.name = name }
}

/// The arguments of `room.appoint`.
package struct RoomAppointRequest: Codable, Sendable {
    package let roomID: String
    package let user: String
    package init(roomID: String, user: String) { (self.roomID, self.user) = (roomID, user) }
}

/// The arguments of `room.add-member` and `room.remove-member`.
package struct RoomMembersRequest: Codable, Sendable {
    package let roomID: String
    /// From 1 to 100 user names or user IDs.
    package let users: [String]
    package init(roomID: String, users: [String]) { (self.roomID, self.users) = (roomID, users) }
}

/// The arguments of `room.release-alias`.
package struct RoomAliasRequest: Codable, Sendable {
    /// A complete alias on this server, or its localpart.
    package let alias: String
    package init(alias: String) { self.alias = alias }
}

/// A room in the result of a command, with the name and the main alias that users know.
package struct NamedRoom: Codable, Sendable {
    package let roomID: RoomID
    @Nullable package var name: String?
    @Nullable package var alias: String?
    package init(roomID: RoomID) { self.roomID = roomID }
}

/// The result of `room.needing-successor`.
package struct NamedRoomsResponse: Codable, Sendable {
    package let rooms: [NamedRoom]
    package init(rooms: [NamedRoom]) { self.rooms = rooms }
}
