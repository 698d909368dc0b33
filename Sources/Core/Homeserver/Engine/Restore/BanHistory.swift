import MatrixModel

/// The bans of the original history, including those that a restore discards.
///
/// It shows whether a later `leave` event ends a ban, and whether a ban is only the copy that an
/// upgrade made. `RestoredRooms` decides which of these events a restore keeps.
struct BanHistory {
    private enum Copy {
        /// The user's next member event in the room is the copy.
        case awaited
        case read
    }

    /// A user's state in one room.
    private struct Standing {
        var isBanned = false
        /// The progress of an upgrade's copy of the user's ban, or nil if the room inherits none.
        var copy: Copy?
    }

    private var users: [UserID: (banIDs: Set<EventID>, rooms: [RoomID: Standing])] = [:]

    /// Processes a member event, and returns whether it is an upgrade's copy of a ban.
    @discardableResult
    mutating func record(_ event: StoredEvent, of member: UserID, in room: RoomID) -> Bool {
        let isBan = membershipValue(event) == "ban"
        if isBan { users[member, default: ([], [:])].banIDs.insert(event.eventID) }
        guard var standing = users[member]?.rooms[room] ?? (isBan ? Standing() : nil) else {
            return false
        }
        let isAwaited = standing.copy == .awaited
        if isAwaited { standing.copy = .read }
        standing.isBanned = isBan
        users[member]?.rooms[room] = standing
        return isBan && isAwaited
    }

    /// Returns whether a member event replaces a ban.
    func replacesBan(_ event: StoredEvent) -> Bool {
        event.member.flatMap { users[$0] }?.banIDs.isDisjoint(with: event.authEvents) == false
    }

    /// Records that an upgrade copies the current bans of a room. Call it once for each replacement.
    mutating func recordUpgrade(of old: RoomID, to replacement: RoomID) {
        for user in users.filter({ $0.value.rooms[old]?.isBanned == true }).keys {
            users[user]?.rooms[replacement, default: Standing()].copy = .awaited
        }
    }

    /// Returns the users whose bans an upgrade has copied to its replacement.
    func inheritedBans(of replacement: RoomID) -> [UserID] {
        users.compactMap { $0.value.rooms[replacement]?.copy != nil ? $0.key : nil }
    }
}
