import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/members`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidmembers>
extension Endpoint {
    static let getMembers = Endpoint(
        .get,
        "/rooms/{roomId}/members",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let request = call.request
        let roomID: RoomID = call.lookupKey("roomId")
        return Reply(
            try await call.latest(roomID).members(
                roomID: roomID,
                at: request.query("at"),
                membership: request.query("membership"),
                notMembership: request.query("not_membership"),
                by: call.requester
            )
        )
    }
}
