import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/user/{userId}/filter/{filterId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3useruseridfilterfilterid>
extension Endpoint {
    static let getFilter = Endpoint(
        .get,
        "/user/{userId}/filter/{filterId}",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        _ = try call.ownUser()
        guard let filter = try await call.ownAccount().filter(call.path("filterId")) else {
            throw MatrixError.notFound("Filter not found")
        }
        return Reply(filter)
    }
}
