import MatrixModel
import Queries

/// A cache of one user's badge count: the number of rooms with unread notifications, plus
/// invitations. A count reads only what has changed since the previous one.
struct BadgeCounter {
    private var unreadRooms: Set<RoomID> = []
    /// The rooms that must be counted again, or nil for all rooms.
    private var changedRooms: Set<RoomID>?
    private var invitations: Int?

    mutating func invalidate(_ room: RoomID) { changedRooms?.insert(room) }

    mutating func invalidateMembership(in room: RoomID, isJoined: Bool) {
        invitations = nil
        guard !isJoined else { return invalidate(room) }
        unreadRooms.remove(room)
        changedRooms?.remove(room)
    }

    /// Returns the badge count. A room that cannot be read is omitted until the next count.
    ///
    /// - Parameter notification: The notification that is being sent.
    mutating func count(
        for reader: PushUser,
        in rooms: Set<RoomID>,
        with notification: PushNotification?,
        _ view: ReadView
    ) -> Int {
        var unreadable: Set<RoomID> = []
        for room in changedRooms ?? rooms {
            let count = try? view.unreadCount(of: reader, in: room)
            if count == nil { unreadable.insert(room) }
            if count ?? 0 > 0 { unreadRooms.insert(room) } else { unreadRooms.remove(room) }
        }
        changedRooms = unreadable
        // The account's partition may not have reported this invitation yet.
        let isInvitation = notification?.isInvitation == true
        let cached = isInvitation ? nil : invitations
        let pending = cached ?? (try? view.invitationCount(of: reader, with: notification))
        invitations = isInvitation ? nil : pending
        return unreadRooms.count + (pending ?? 0)
    }
}
