package import MatrixModel
package import Primitives

/// Somebody types in a room, or has stopped. It is in the nodes' memory only, and nothing is promised of it:
/// where it is lost, or its sender dies, it ends by itself.
package struct PeerTyping: PeerPayload {
    package static var kind: UInt8 { 4 }

    package var roomID: RoomID
    package var userID: UserID
    /// How much longer it holds from when it is heard, for no two clocks agree; 0 for who has stopped.
    package var milliseconds: UInt64

    package init(roomID: RoomID, userID: UserID, milliseconds: UInt64) {
        self.roomID = roomID
        self.userID = userID
        self.milliseconds = milliseconds
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.string(userID)
        writer.varint(milliseconds)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        userID = try reader.string()
        milliseconds = try reader.varint()
    }
}
