import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `POST /_matrix/client/v3/search`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3search>
extension Endpoint {
    static let searchMessages = Endpoint(
        .post,
        "/search",
        by: .userOrService,
        counts: .history,
        rate: .search,
        options: [.whileSuspended, .localReads]
    ) { call in
        let categories = try call.body().requiredObject("search_categories")
        var roomEvents: [UInt8]?
        if let criteria = try categories.object("room_events") {
            let nextBatch = call.request.query("next_batch")
            let request = try SearchRequest(parsing: criteria, nextBatch: nextBatch)
            roomEvents = try await call.latestOfAll().search(request, by: call.requester)
        }
        return Reply { writer in
            writer.key("search_categories")
            writer.object { writer in
                if let roomEvents { writer.member("room_events", raw: roomEvents) }
            }
        }
    }
}
