import ChangeFeeds
import GatewayCore
import HTTPService
import Identity
import MatrixModel
import MultiRaft
import Reading

/// `GET /_matrix/client/v3/presence/{userId}/status`: where presence is off, everybody is offline, as the specification
/// has it for users of whom nothing is known.
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3presenceuseridstatus>
extension Endpoint {
    static let getPresence = Endpoint(.get, "/presence/{userId}/status") { call in
        guard let user = UserID(call.path("userId")) else {
            throw MatrixError.invalidParam("Invalid user ID")
        }
        guard call.gateway.reading.presence == nil else {
            let view = try await call.latest(call.user, user)
            return Reply(try view.presence(of: user, by: call.requester))
        }
        guard try await call.gateway.account(user) != nil else {
            throw MatrixError.notFound("User not found on this server")
        }
        return Reply(["presence": "offline"])
    }
}

/// `PUT /_matrix/client/v3/presence/{userId}/status`: checked, and ignored where presence is off.
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3presenceuseridstatus>
extension Endpoint {
    private static let statusBytesMax = 500

    static let setPresence = Endpoint(.put, "/presence/{userId}/status") { call in
        let user = try call.ownUser()
        let body = try call.body()
        guard let presence = Presence(try body.needText("presence")) else {
            throw MatrixError.invalidParam("presence must be online, offline or unavailable")
        }
        let status = try body.text("status_msg") ?? ""
        guard status.utf8.count <= statusBytesMax else {
            throw MatrixError.invalidParam(
                "status_msg must not be longer than \(statusBytesMax) bytes"
            )
        }
        call.gateway.reading.presence?.set(
            presence,
            status: status,
            of: user,
            call.session.deviceID
        )
        return .empty
    }
}
