import Credentials
import GatewayCore
import HTTPService
import Homeserver

/// `POST /_matrix/client/v3/logout`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3logout>
extension Endpoint {
    static let logout = Endpoint(
        .post,
        "/logout",
        by: .userOrService,
        counts: .request,
        options: [.whileLocked, .whileSuspended, .endsSession]
    ) { call in
        try await call.perform(
            .removeDevices(RemoveDevices(userID: call.user, deviceIDs: [call.session.deviceID])),
            in: call.session.partition
        )
        return .empty
    }
}
