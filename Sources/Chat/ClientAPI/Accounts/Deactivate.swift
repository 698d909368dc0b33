import Configuration
import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Projections
import Queries

/// `POST /_matrix/client/v3/account/deactivate`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3accountdeactivate>
extension Endpoint {
    static let deactivate = Endpoint(
        .post,
        "/account/deactivate",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended,
        work: .account { call in
            let isOwn = call.base.appService.map { $0.owns(call.user) && !$0.isSender(call.user) }
            if call.base.isFromAppService, isOwn != true {
                throw MatrixError.forbidden(
                    "An application service can deactivate only the users of its exclusive "
                        + "namespaces, other than its sender, and only with its as_token."
                )
            }
            // The user should not enter a password for a request that must fail.
            try call.base.require(\.closeOwnAccount, to: "deactivate accounts")
            let body = try call.optionalBody()
            let erase = try body.flag("erase") ?? false
            if erase, try await !call.mayAskForErasure(call.user) {
                throw MatrixError.forbidden(PageLanguage(call).eraseLater)
            }
            let account = try await call.confirmUnlessBridged(body)
            try await call.deactivate(confirmedBy: account, erase: erase)
            return Reply(["id_server_unbind_result": "no-support"])
        }
    )
}
