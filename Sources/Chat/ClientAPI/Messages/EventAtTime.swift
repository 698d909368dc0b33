import GatewayCore
import HTTPService
import MatrixModel
import Primitives
import Queries

/// `GET /_matrix/client/v1/rooms/{roomId}/timestamp_to_event`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1roomsroomidtimestamp_to_event>
extension Endpoint {
    static let eventAtTime = Endpoint(
        .get,
        "/rooms/{roomId}/timestamp_to_event",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let roomID = try call.roomID()
        guard let text = call.request.query("ts") else { throw MatrixError.missingParam("ts") }
        guard let milliseconds = UInt64(text) else {
            throw MatrixError.invalidParam(
                "ts must be a timestamp in milliseconds since the Unix epoch"
            )
        }
        let isForward: Bool
        switch call.request.query("dir") {
        case "f", nil: isForward = true
        case "b": isForward = false
        default: throw MatrixError.invalidParam("dir must be b or f")
        }
        return Reply(
            try await call.latest(roomID).event(
                nearest: WallTime(milliseconds: milliseconds),
                isForward: isForward,
                in: roomID,
                by: call.requester
            )
        )
    }
}
