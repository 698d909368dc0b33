package import MatrixModel

/// The `summary` of a joined room, from which clients derive a name for a room that has none.
package struct RoomSummary: Hashable, Sendable {
    package static let heroesMax = 5

    /// The members from which to derive a name, or nil if the room has its own name.
    package var heroes: [UserID]?
    package var joined: Int
    package var invited: Int

    package init(heroes: [UserID]?, joined: Int, invited: Int) {
        self.heroes = heroes
        self.joined = joined
        self.invited = invited
    }

    /// Selects heroes from the room's members, in order of appearance. Members who left are used
    /// only if no other member is joined or invited (Client-Server API, `RoomSummary`).
    package static func heroes(
        among members: some Sequence<(userID: UserID, isPresent: Bool)>,
        without reader: UserID
    ) -> [UserID] {
        var present: [UserID] = []
        var gone: [UserID] = []
        for member in members where member.userID != reader {
            if member.isPresent {
                present.append(member.userID)
                if present.count == heroesMax { break }
            } else if gone.count < heroesMax {
                gone.append(member.userID)
            }
        }
        return present.isEmpty ? gone : present
    }
}
