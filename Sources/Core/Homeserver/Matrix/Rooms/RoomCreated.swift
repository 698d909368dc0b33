package import MatrixModel
package import Primitives

/// A fact that records the creation of a room. The room's number is the position of its create
/// event.
package struct RoomCreated: FactPayload {
    package static var kind: UInt8 { 1 }
    package var restoreRule: RestoreRule { .undoRoom(self) }
    package var roomID: RoomID
    package var version: String
    package var keyID: UInt64
    package var creator: UserID

    package init(roomID: RoomID, version: String, keyID: UInt64, creator: UserID) {
        self.roomID = roomID
        self.version = version
        self.keyID = keyID
        self.creator = creator
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.string(version)
        writer.varint(keyID)
        writer.string(creator)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        version = try reader.string()
        keyID = try reader.varint()
        creator = try reader.string()
    }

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
