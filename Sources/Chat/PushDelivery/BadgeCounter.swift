import MatrixModel
import Queries

/// A cache of one user's badge count: the number of rooms with unread notifications, plus
/// invitations. A count reads only what has changed since the previous one.
struct BadgeCounter {
    private var unreadRooms: Set<RoomID> = []
    /// The rooms that must be counted again, or nil for all rooms.
    private var changedRooms: Set<RoomID>?
    /// The rooms in which the last count did not find the user's membership.
    private var unconfirmedRooms: Set<RoomID> = []
    private var invitations: Int?

    /// Returns whether the room's own state has shown that the user is joined. The account's list of
    /// rooms can lag behind it.
    func hasConfirmedMembership(in room: RoomID) -> Bool {
        changedRooms != nil && !unconfirmedRooms.contains(room)
    }

    mutating func invalidate(_ room: RoomID) { changedRooms?.insert(room) }

    /// Handles a receipt or an own event, which cannot make a room unread.
    mutating func invalidateIfUnread(_ room: RoomID) {
        if unreadRooms.contains(room) { invalidate(room) }
    }

    /// Records that a room has an unread notification, so that it need not be counted.
    mutating func setUnread(_ room: RoomID) {
        unreadRooms.insert(room)
        changedRooms?.remove(room)
    }

    mutating func invalidateMembership(in room: RoomID, isJoined: Bool) {
        invitations = nil
        unconfirmedRooms.remove(room)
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
            var count: Int?
            do { count = try view.unreadCount(of: reader, in: room) } catch {
                unreadable.insert(room)
            }
            if count == nil { unconfirmedRooms.insert(room) } else { unconfirmedRooms.remove(room) }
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
