import ChangeFeeds
import Credentials
import GatewayCore
import HTTPService
import MatrixModel
import MultiRaft
import Platform
import Primitives
import Queries

/// `GET /_matrix/client/v3/presence/{userId}/status`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3presenceuseridstatus>
///
/// If presence is disabled, every user is offline, as the specification prescribes for users
/// without presence data.
extension Endpoint {
    static let getPresence = Endpoint(
        .get,
        "/presence/{userId}/status",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        guard let user = UserID(call.path("userId")) else {
            throw MatrixError.invalidParam("Invalid user ID")
        }
        guard call.gateway.reading.presence == nil else {
            let view = try await call.latest(call.user, user)
            return Reply(try view.presence(of: user, by: call.requester))
        }
        guard try await call.latest(user).account(user) != nil else {
            throw MatrixError.notFound("User not found on this server")
        }
        return Reply(["presence": "offline"])
    }
}

/// `PUT /_matrix/client/v3/presence/{userId}/status`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3presenceuseridstatus>
///
/// If presence is disabled, the request is validated and then ignored.
extension Endpoint {
    private static let statusBytesMax = 500

    static let setPresence = Endpoint(
        .put,
        "/presence/{userId}/status",
        by: .userOrService,
        counts: .request
    ) { call in
        let user = try call.ownUser()
        let body = try call.body()
        guard let presence = Presence(try body.requiredText("presence")) else {
            throw MatrixError.invalidParam("presence must be online, offline or unavailable")
        }
        let status = try body.text("status_msg") ?? ""
        guard status.utf8.count <= statusBytesMax else {
            throw MatrixError.invalidParam(
                "status_msg must not be longer than \(statusBytesMax) bytes"
            )
        }
        guard let tracker = call.gateway.reading.presence else { return .empty }
        tracker.set(presence, status: status, of: user, call.session.deviceID)
        // The client may read its presence from another node next. Such broadcasts have the rate
        // of typing notifications, and further changes wait for the regular update.
        let principal: ByteString = "presence \(user)"
        if call.gateway.limiter.take(.typing, principal, now: .now) == nil {
            tracker.broadcast(user)
        }
        return .empty
    }
}
