import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Queries
import RoomEvents

/// `POST /_matrix/client/v3/rooms/{roomId}/invite`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3roomsroomidinvite>
extension Endpoint {
    static let invite = Endpoint(
        .post,
        "/rooms/{roomId}/invite",
        by: .userOrService,
        counts: .request,
        rate: .invite
    ) { call in
        let roomID = try call.roomID()
        let (user, reason) = try call.target(try call.body())
        let condition = try await call.checkMayExtend(roomID, by: user)
        try call.countInvitations(1)
        try await call.provision([user])
        // The account's leader withdraws the invitation if the account was just deactivated.
        let member = try await call.locally { try await $0.account(user).invitee() }
        try await call.change(
            MembershipChange(
                roomID: roomID,
                target: user,
                content: MemberContents(.invite, of: member, reason: reason),
                subject: member,
                condition: condition
            )
        )
        return .empty
    }
}
