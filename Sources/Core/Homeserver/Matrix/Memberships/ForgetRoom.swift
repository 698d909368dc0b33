package import MatrixModel
package import Primitives

/// A command that hides a room that the user has left or was banned from.
package struct ForgetRoom: UserCommand {
    package var userID: UserID
    package var roomID: RoomID
    package init(userID: UserID, roomID: RoomID) {
        self.userID = userID
        self.roomID = roomID
    }

    package static var kind: UInt8 { 31 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
    }

    package var scopes: [ByteString] { [ByteString(userID), MembershipRow.scope(of: userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        switch try decider.rows.membership(userID, roomID)?.membership {
        case nil: .rejected(.notFound("You have never been a member of this room"))
        case "leave", "ban":
            .append([.roomForgotten(RoomForgotten(userID: userID, roomID: roomID))], .done)
        default:
            .rejected(
                MatrixError(
                    .unknown,
                    "You must leave the room before you can forget it",
                    status: 400
                )
            )
        }
    }
}
