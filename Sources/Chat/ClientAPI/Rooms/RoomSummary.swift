import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v1/room_summary/{roomIdOrAlias}`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1room_summaryroomidoralias>
extension Endpoint {
    static let roomSummary = Endpoint(
        .get,
        "/room_summary/{roomIdOrAlias}",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { try await $0.roomSummary() }

    /// The unstable path, which is the only one that Element Web uses.
    static let olderRoomSummary = Endpoint(
        .get,
        "/summary/{roomIdOrAlias}",
        prefixes: ["/_matrix/client/unstable/im.nheko.summary"],
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { try await $0.roomSummary() }
}

extension Call {
    fileprivate func roomSummary() async throws -> Reply {
        let roomID = try await resolve(path("roomIdOrAlias"))
        // The rooms that grant access to a restricted room are in other partitions.
        return Reply(try await latestOfAll().summary(of: roomID, by: requester))
    }
}

/// `GET /_matrix/client/v1/rooms/{roomId}/hierarchy`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1roomsroomidhierarchy>
extension Endpoint {
    static let hierarchy = Endpoint(
        .get,
        "/rooms/{roomId}/hierarchy",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        var request = HierarchyRequest()
        request.from = call.request.query("from")
        request.limit = try call.number("limit", from: 1)
        request.depthMax = try call.number("max_depth")
        switch call.request.query("suggested_only") {
        case "true": request.isSuggestedOnly = true
        case nil, "", "false": break
        default: throw MatrixError.invalidParam("suggested_only must be true or false")
        }
        return Reply(
            try await call.latestOfAll()
                .hierarchy(try call.roomID(), request, by: call.requester)
        )
    }
}
