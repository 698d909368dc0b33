package import MatrixModel
import MatrixRules
package import Primitives

/// A command that adds a room to the public room directory or removes it.
package struct PublishRoom: UserCommand {
    package var roomID: RoomID
    package var userID: UserID
    package var isPublic: Bool
    package init(roomID: RoomID, userID: UserID, isPublic: Bool) {
        self.roomID = roomID
        self.userID = userID
        self.isPublic = isPublic
    }

    package static var kind: UInt8 { 3 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.string(userID)
        writer.bool(isPublic)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        userID = try reader.string()
        isPublic = try reader.bool()
    }

    /// No scope is needed, because the `RoomHead` includes changes that are in flight.
    package var scopes: [ByteString] { [] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard var head = try decider.head(roomID, members: [userID]) else {
            return .rejected(.notFound("Room not found"))
        }
        guard head.membership(of: userID) == .join,
            head.power?.permits(userID, sending: "m.room.canonical_alias", isState: true) == true
        else {
            return .rejected(
                .forbidden(
                    "You do not have permission to change this room's visibility in the room directory"
                )
            )
        }
        head.isPublic = isPublic
        head.lastIndex = context.nextIndex
        decider.rooms[roomID] = head
        return .append([.roomPublished(RoomPublished(roomID: roomID, isPublic: isPublic))], .done)
    }
}
