import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Reading

/// `PUT /_matrix/client/v3/directory/room/{roomAlias}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3directoryroomroomalias>
extension Endpoint {
    static let setAlias = Endpoint(.put, "/directory/room/{roomAlias}", rate: .message) { call in
        let alias = try call.localAlias()
        guard let roomID = RoomID(try call.body().needText("room_id")) else {
            throw MatrixError.invalidParam("room_id is not a valid room ID")
        }
        guard try await call.room(roomID).membership(of: call.user) == .join else {
            throw MatrixError.forbidden("You are not in this room")
        }
        // Aliases of one room lie in as many partitions.
        try await call.gateway.reading.latestOfAll().checkAliasCount(of: roomID)
        try await call.perform(
            .reserveAlias(
                ReserveAlias(alias: alias, roomID: roomID, creator: call.user, confirm: true)
            ),
            in: call.partition(of: alias)
        )
        return .empty
    }
}
