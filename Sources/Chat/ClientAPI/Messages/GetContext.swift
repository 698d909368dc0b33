import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/context/{eventId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidcontexteventid>
extension Endpoint {
    static let getContext = Endpoint(
        .get,
        "/rooms/{roomId}/context/{eventId}",
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { call in
        let roomID: RoomID = call.lookupKey("roomId")
        return Reply(
            try await call.latest(roomID).context(
                roomID: roomID,
                eventID: call.lookupKey("eventId"),
                limit: call.request.query("limit"),
                filter: call.request.query("filter"),
                by: call.requester
            )
        )
    }
}
