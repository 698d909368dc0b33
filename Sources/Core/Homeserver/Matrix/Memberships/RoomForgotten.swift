package import MatrixModel
package import Primitives

/// A fact that records that a user forgot a room that they are no longer in.
package struct RoomForgotten: FactPayload {
    package static var kind: UInt8 { 40 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var roomID: RoomID

    package init(userID: UserID, roomID: RoomID) {
        self.userID = userID
        self.roomID = roomID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
    }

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
