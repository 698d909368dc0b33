import GatewayCore
import HTTPService
import Queries

/// `GET /_matrix/client/v3/joined_rooms`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3joined_rooms>
extension Endpoint {
    static let joinedRooms = Endpoint(
        .get,
        "/joined_rooms",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        Reply(try await call.latest(call.user).joinedRooms(by: call.requester))
    }
}
