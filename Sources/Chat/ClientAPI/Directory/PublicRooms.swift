import GatewayCore
import HTTPService
import MatrixModel
import Projections
import Queries

/// `GET /_matrix/client/v3/publicRooms`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3publicrooms>
extension Endpoint {
    static let publicRooms = Endpoint(
        .get,
        "/publicRooms",
        by: .directoryReader,
        counts: .request,
        options: .localReads
    ) { call in
        var request = PublicRoomsRequest()
        if let limit = try call.number("limit") { request.limit = limit }
        request.since = call.request.query("since")
        return try await call.publicRooms(request, server: call.request.query("server"))
    }
}

/// `POST /_matrix/client/v3/publicRooms`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3publicrooms>
extension Endpoint {
    static let searchPublicRooms = Endpoint(
        .post,
        "/publicRooms",
        by: .userOrService,
        counts: .request,
        options: [.whileSuspended, .localReads]
    ) { call in
        try await call.publicRooms(
            try PublicRoomsRequest(body: try call.optionalBody()),
            server: call.request.query("server")
        )
    }
}

extension Call {
    fileprivate func publicRooms(
        _ request: PublicRoomsRequest,
        server: String?
    ) async throws -> Reply {
        guard server == nil || server == settings.serverName else {
            throw MatrixError.notFound(
                "Cannot list the rooms of another server because this server does not support federation"
            )
        }
        guard !isExternal else { return Reply(["chunk": [], "total_room_count_estimate": 0]) }
        return Reply(try await latestOfAll().publicRooms(request))
    }
}
