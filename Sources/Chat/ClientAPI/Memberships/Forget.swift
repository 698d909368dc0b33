import Credentials
import GatewayCore
import HTTPService
import Homeserver

/// `POST /_matrix/client/v3/rooms/{roomId}/forget`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3roomsroomidforget>
extension Endpoint {
    static let forget = Endpoint(
        .post,
        "/rooms/{roomId}/forget",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        try await call.perform(
            .forgetRoom(ForgetRoom(userID: call.user, roomID: try call.roomID())),
            in: call.session.partition
        )
        return .empty
    }
}
