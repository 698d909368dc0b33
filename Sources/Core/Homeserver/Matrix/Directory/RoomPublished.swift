package import MatrixModel
package import Primitives
import Projections

/// A fact that records that a room was added to or removed from the public room directory.
package struct RoomPublished: FactPayload {
    package static var kind: UInt8 { 3 }
    package var restoreRule: RestoreRule { .undo }
    package var roomID: RoomID
    package var isPublic: Bool

    package init(roomID: RoomID, isPublic: Bool) {
        self.roomID = roomID
        self.isPublic = isPublic
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.bool(isPublic)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        isPublic = try reader.bool()
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        guard let room = try rows.room(roomID), var head = try rows.head(room.number) else {
            return
        }
        head.isPublic = isPublic
        rows.setHead(room.number, head)
        if isPublic {
            rows.put(rows.keys.publicRoom(room.number), BareRow(roomID.raw))
        } else {
            rows.delete(rows.keys.publicRoom(room.number))
        }
    }
}
