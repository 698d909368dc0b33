/// A room ID or a room alias, as a request or a command names a room.
package enum RoomReference: Sendable {
    case id(RoomID)
    case alias(RoomAlias)

    /// Returns nil if `text` is neither a room ID nor a complete alias.
    package init?(_ text: String) {
        guard let parsed = RoomID(text).map(Self.id) ?? RoomAlias(text).map(Self.alias) else {
            return nil
        }
        self = parsed
    }
}
