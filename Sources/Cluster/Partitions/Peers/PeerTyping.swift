package import MatrixModel
package import Primitives

/// A notification that a user has started or stopped typing in a room. It is held only in memory
/// and is delivered on a best-effort basis. If a message is lost or its sender fails, the typing
/// state expires automatically.
package struct PeerTyping: PeerPayload {
    package static var kind: UInt8 { 4 }
    package var lane: PeerLane { .requests }
    /// Any node may report that one of its clients is typing.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package var roomID: RoomID
    package var userID: UserID
    /// The remaining duration from the time of receipt, or 0 if the user has stopped. It is
    /// relative because the clocks of two nodes never agree.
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
