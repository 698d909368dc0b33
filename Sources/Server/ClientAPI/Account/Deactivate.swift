import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import Keyspace
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/account/deactivate`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3accountdeactivate>
extension Endpoint {
    static let deactivate = Endpoint(
        .post,
        "/account/deactivate",
        work: .account { call in
            let body = try call.optionalBody()
            let erase = try body.flag("erase") ?? false
            if erase, try await !call.gateway.mayEraseItself(call.user) {
                throw MatrixError.forbidden(PageLanguage(call).eraseLater)
            }
            let account = try await call.confirm(body)
            try await call.gateway.keepingAnOwner(without: call.user) {
                try await call.perform(
                    .deactivateAccount(DeactivateAccount(userID: call.user, erase: erase)),
                    confirmedBy: account
                )
            }
            if erase { try await call.gateway.erase(account) }
            return Reply(["id_server_unbind_result": "no-support"])
        }
    )
}
