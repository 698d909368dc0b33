import GatewayCore
import HTTPService
import Primitives
import Queries

/// `GET /_matrix/client/v3/notifications`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3notifications>
extension Endpoint {
    static let notifications = Endpoint(
        .get,
        "/notifications",
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { call in
        // Read the account first, then the rooms that it has joined.
        let rooms = try await call.ownAccount().roomsJoined()
        return Reply(
            try await call.gateway.reading.latest(
                rooms.map { ByteString($0) } + [ByteString(call.user)],
                call.consistency
            ).notifications(
                from: call.request.query("from"),
                limit: call.request.query("limit"),
                only: call.request.query("only"),
                by: call.requester
            )
        )
    }
}
