import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/event/{eventId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomideventeventid>
extension Endpoint {
    static let getEvent = Endpoint(
        .get,
        "/rooms/{roomId}/event/{eventId}",
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { call in
        let roomID: RoomID = call.lookupKey("roomId")
        return Reply(
            try await call.latest(roomID).event(
                roomID: roomID,
                eventID: call.lookupKey("eventId"),
                by: call.requester
            )
        )
    }
}
