import Primitives

extension RoomCreated {
    package var restoreRule: RestoreRule { .undoRoom(self) }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let row = RoomRow(
            number: StreamPosition(place.index, 0).raw,
            version: version,
            keyID: keyID,
            creator: creator
        )
        rows.begin(roomID, row)
        try rows.useKey(keyID)
    }
}
