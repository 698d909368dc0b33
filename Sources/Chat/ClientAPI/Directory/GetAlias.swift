import Configuration
import GatewayCore
import HTTPService
import MatrixModel
import MatrixRules
import Queries

/// `GET /_matrix/client/v3/directory/room/{roomAlias}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3directoryroomroomalias>
///
/// Some clients send no access token here. Without a token, the alias of a private room gets the
/// same response as an unknown alias, unless the room directory is configured to be public.
extension Endpoint {
    static let getAlias = Endpoint(
        .get,
        "/directory/room/{roomAlias}",
        by: .anyoneOrUser,
        counts: .request,
        options: .localReads
    ) { call in
        let alias = try call.alias()
        let unknown = MatrixError.notFound("Room alias not found")
        guard try !call.hidesRoomsFromAnonymousCaller(),
            let roomID = try await call.roomID(of: alias)
        else { throw unknown }
        if call.authenticated == nil, !call.settings.server.directoryWithoutLogin {
            guard let room = try await call.latest(roomID).room(roomID),
                try room.joinRules().rule == .public || room.isPublished()
            else { throw unknown }
        }
        return Reply([
            "room_id": .string(roomID.raw), "servers": [.string(call.settings.serverName)],
        ])
    }
}

extension Call {
    func alias() throws(MatrixError) -> RoomAlias {
        guard let alias = RoomAlias(path("roomAlias")) else {
            throw .invalidParam("Invalid room alias")
        }
        return alias
    }

    /// Returns the alias in the path, which must belong to this server.
    func localAlias() throws(MatrixError) -> RoomAlias {
        let alias = try alias()
        guard alias.serverName == settings.serverName else {
            throw .invalidParam("This room alias belongs to another server")
        }
        return alias
    }
}
