/// The kind of a room, as administrators see it.
package enum RoomKind: String, CaseIterable, Codable, Sendable {
    case space
    /// A room that every user can join.
    case `public`
    /// A room that needs an invitation or the membership of another room.
    case `private`
    /// A personal conversation, which administrators cannot manage.
    case direct
}
