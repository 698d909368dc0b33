import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives

/// `POST /_matrix/client/v1/login/get_token`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv1loginget_token>
extension Endpoint {
    static let loginToken = Endpoint(
        .post,
        "/login/get_token",
        prefixes: APIPrefixes.first,
        by: .userOnly,
        counts: .request,
        options: [.whileSuspended, .returnsSecret],
        work: .account { call in
            let account = try await call.confirm(try call.optionalBody())
            return Reply([
                "login_token": .string(try await call.loginToken(for: account)),
                "expires_in_ms": .integer(Int64(AccountCall.loginTokenMilliseconds)),
            ])
        }
    )
}
