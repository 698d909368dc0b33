import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/state`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidstate>
extension Endpoint {
    static let getWholeState = Endpoint(
        .get,
        "/rooms/{roomId}/state",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let roomID: RoomID = call.lookupKey("roomId")
        return Reply(try await call.latest(roomID).state(roomID: roomID, by: call.requester))
    }
}
