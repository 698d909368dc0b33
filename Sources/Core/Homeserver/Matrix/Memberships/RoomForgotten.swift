extension RoomForgotten {
    package var restoreRule: RestoreRule { .keepForgetting(self) }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        guard var row = try rows[rows.keys.membership(userID, roomID)] else { return }
        row.isForgotten = true
        row.index = place.index
        rows.put(rows.keys.membership(userID, roomID), row)
        rows.notify(.user(userID: userID, .memberships))
    }
}
