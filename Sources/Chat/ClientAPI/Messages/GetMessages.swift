import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/messages`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidmessages>
extension Endpoint {
    static let getMessages = Endpoint(
        .get,
        "/rooms/{roomId}/messages",
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { call in
        let request = call.request
        let roomID: RoomID = call.lookupKey("roomId")
        let from = request.query("from")
        let view = try await call.gateway.reading.view(of: roomID, from: from, call.consistency)
        return Reply(
            try view.messages(
                MessagesRequest(
                    roomID: roomID,
                    from: from,
                    to: request.query("to"),
                    dir: request.query("dir"),
                    limit: request.query("limit"),
                    filter: request.query("filter")
                ),
                by: call.requester
            )
        )
    }
}
