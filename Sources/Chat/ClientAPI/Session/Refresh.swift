import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/refresh`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3refresh>
extension Endpoint {
    /// The new tokens are not stored. They are recognised when they are
    /// used, so a client that missed the response can retry on any node.
    static let refresh = Endpoint(
        .post,
        "/refresh",
        by: .anyone,
        from: .anywhere,
        counts: .request,
        body: .filter,
        work: .tokenRefresh { call, services in
            var response: JSONValue = [:]
            let token = try call.body().requiredText("refresh_token")
            try await services.accounts.refreshedTokens(token).write(into: &response)
            return Reply(response)
        }
    )
}
