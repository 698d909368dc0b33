import GatewayCore
import HTTPService
import Primitives
import Queries

/// `GET /_matrix/client/v1/rooms/{roomId}/relations/{eventId}`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1roomsroomidrelationseventid>
extension Endpoint {
    static let relations = Endpoint(
        .get,
        "/rooms/{roomId}/relations/{eventId}",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { try await $0.relations() }

    static let relationsOfKind = Endpoint(
        .get,
        "/rooms/{roomId}/relations/{eventId}/{relType}",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { try await $0.relations(kind: $0.lookupKey("relType")) }

    static let relationsOfType = Endpoint(
        .get,
        "/rooms/{roomId}/relations/{eventId}/{relType}/{eventType}",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .history,
        options: .localReads
    ) { try await $0.relations(kind: $0.lookupKey("relType"), type: $0.lookupKey("eventType")) }
}

extension Call {
    fileprivate func relations(
        kind: ByteString? = nil,
        type: ByteString? = nil
    ) async throws -> Reply {
        var wanted = RelationsRequest(
            roomID: lookupKey("roomId"),
            eventID: lookupKey("eventId"),
            kind: kind,
            type: type
        )
        wanted.from = request.query("from")
        wanted.to = request.query("to")
        wanted.dir = request.query("dir")
        wanted.limit = request.query("limit")
        wanted.recurse = request.query("recurse")
        return Reply(try await latest(wanted.roomID).relations(wanted, by: requester))
    }
}
