import MatrixModel

/// A team, channel or direct chat of the source, which becomes one room.
final class Channel {
    enum Kind { case team, channel, direct }

    /// The position in the workspace's list of channels.
    let number: Int64
    let roomID: RoomID
    let kind: Kind
    /// The name in notes.
    let label: String

    var name: String?
    var topics: [String?] = []
    var team: Channel?
    /// Whether all staff may join a team, or all members of its team may join a channel.
    var isOpen = false
    var isArchived = false
    var members: Set<UserID> = []
    var admins: Set<UserID> = []
    /// Whether the export lacks the list of members, so that the authors become the members.
    var admitsAuthors = false
    /// The time of the creation or of the first post, whichever is earlier.
    var startMicroseconds = Int64.max
    /// The last post that each user has written or reacted to.
    var lastActivity: [UserID: Post.Position] = [:]

    init(number: Int64, roomID: RoomID, kind: Kind, label: String) {
        (self.number, self.roomID, self.kind, self.label) = (number, roomID, kind, label)
    }
}
