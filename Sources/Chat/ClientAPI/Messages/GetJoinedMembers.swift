import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/joined_members`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidjoined_members>
extension Endpoint {
    static let getJoinedMembers = Endpoint(
        .get,
        "/rooms/{roomId}/joined_members",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let roomID: RoomID = call.lookupKey("roomId")
        return Reply(
            try await call.latest(roomID).joinedMembers(roomID: roomID, by: call.requester)
        )
    }
}
