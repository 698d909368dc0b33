import MatrixModel
import Projections

extension RoomPublished {
    package var restoreRule: RestoreRule { .keepUnlisting(self) }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        guard let room = try rows.room(roomID), var head = try rows.head(room.number) else {
            return
        }
        head.isPublic = isPublic
        rows.setHead(room.number, head)
        rows.notify(.roomListing(roomID))
        if isPublic {
            rows.put(rows.keys.publicRoom(room.number), BareRow(roomID.raw))
        } else {
            rows.delete(rows.keys.publicRoom(room.number))
        }
    }
}
