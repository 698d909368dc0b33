import Configuration
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Queries

/// `PUT /_matrix/client/v3/directory/room/{roomAlias}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3directoryroomroomalias>
extension Endpoint {
    static let setAlias = Endpoint(
        .put,
        "/directory/room/{roomAlias}",
        by: .userOrService,
        counts: .request,
        rate: .message
    ) { call in
        let alias = try call.localAlias()
        try call.require(\.publishRooms, to: "create room addresses")
        try await call.checkMayManage(alias)
        guard let roomID = RoomID(try call.body().requiredText("room_id")) else {
            throw MatrixError.invalidParam("room_id is not a valid room ID")
        }
        if try await call.room(roomID).membership(of: call.user) != .join,
            try await !call.owns(alias)
        {
            throw MatrixError.forbidden("You are not in this room")
        }
        // A room's aliases can be in any shared partition.
        try await call.gateway.reading.latestOfShared().checkAliasCount(of: roomID)
        try await call.perform(
            .reserveAlias(
                ReserveAlias(alias: alias, roomID: roomID, creator: call.user, confirm: true)
            ),
            in: call.partition(of: alias)
        )
        return .empty
    }
}
