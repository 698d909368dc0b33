import MatrixModel
package import Primitives

extension ForgetRoom {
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
