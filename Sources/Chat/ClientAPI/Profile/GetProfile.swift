import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/profile/{userId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3profileuserid>
extension Endpoint {
    static let getProfile = Endpoint(
        .get,
        "/profile/{userId}",
        by: .profileReader,
        counts: .request,
        options: .localReads
    ) { call in
        let profile = try await call.profile()
        return Reply { profile.writeAll(into: &$0) }
    }
}
