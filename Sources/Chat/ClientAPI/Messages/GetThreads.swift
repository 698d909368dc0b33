import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v1/rooms/{roomId}/threads`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1roomsroomidthreads>
extension Endpoint {
    static let threads = Endpoint(
        .get,
        "/rooms/{roomId}/threads",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) {
        call in
        let roomID: RoomID = call.lookupKey("roomId")
        return Reply(
            try await call.latest(roomID).threads(
                roomID: roomID,
                include: call.request.query("include"),
                from: call.request.query("from"),
                limit: call.request.query("limit"),
                by: call.requester
            )
        )
    }
}
