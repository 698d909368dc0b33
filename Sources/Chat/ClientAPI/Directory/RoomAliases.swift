import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/aliases`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidaliases>
extension Endpoint {
    static let roomAliases = Endpoint(
        .get,
        "/rooms/{roomId}/aliases",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let roomID: RoomID = call.lookupKey("roomId")
        // A room's aliases can be in any partition.
        let view = try await call.latestOfAll()
        return Reply(try view.aliases(roomID: roomID, by: call.requester))
    }
}
