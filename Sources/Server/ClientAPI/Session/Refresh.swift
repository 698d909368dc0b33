import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// `POST /_matrix/client/v3/refresh`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3refresh>
extension Endpoint {
    /// Records nothing but that the client uses this token, unless it was known to: what is given out is found out when it
    /// is used. So whoever did not hear the answer asks again, at any node.
    static let refresh = Endpoint(
        .post,
        "/refresh",
        by: .anyone,
        body: .filter,
        work: .renewal { call, services in
            var answer: JSONValue = [:]
            let token = try call.body().needText("refresh_token")
            try await services.accounts.renewed(token).write(into: &answer)
            return Reply(answer)
        }
    )
}
