import GatewayCore
import HTTPService
import MatrixModel
import Primitives
import Queries

/// `GET /_matrix/client/v3/rooms/{roomId}/state/{eventType}/{stateKey}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3roomsroomidstateeventtypestatekey>
extension Endpoint {
    static let getState = Endpoint(
        .get,
        "/rooms/{roomId}/state/{eventType}/{stateKey}",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        try await call.state(call.lookupKey("eventType"), call.lookupKey("stateKey"))
    }
}

/// `GET /_matrix/client/v3/rooms/{roomId}/state/{eventType}`: the empty state key.
extension Endpoint {
    static let getStateWithoutKey = Endpoint(
        .get,
        "/rooms/{roomId}/state/{eventType}",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        try await call.state(call.lookupKey("eventType"), "")
    }
}

extension Call {
    fileprivate func state(_ type: ByteString, _ stateKey: ByteString) async throws -> Reply {
        let roomID: RoomID = lookupKey("roomId")
        return Reply(
            try await latest(roomID).stateEvent(
                roomID: roomID,
                type: type,
                stateKey: stateKey,
                format: request.query("format"),
                by: requester
            )
        )
    }
}
