import Credentials
import GatewayCore
import HTTPService
import Homeserver

/// `POST /_matrix/client/v3/logout/all`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3logoutall>
extension Endpoint {
    static let logoutAll = Endpoint(
        .post,
        "/logout/all",
        by: .userOnly,
        counts: .request,
        options: [.whileLocked, .whileSuspended]
    ) { call in
        try await call.perform(
            .revokeCredentials(RevokeCredentials(userID: call.user)),
            in: call.session.partition
        )
        return .empty
    }
}
