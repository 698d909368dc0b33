import GatewayCore
import HTTPService
import MatrixModel
import Platform
import Primitives
import Queries

/// `PUT /_matrix/client/v3/rooms/{roomId}/typing/{userId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3roomsroomidtypinguserid>
extension Endpoint {
    static let typing = Endpoint(
        .put,
        "/rooms/{roomId}/typing/{userId}",
        by: .userOrService,
        counts: .request,
        rate: .typing
    ) { call in
        let roomID = try call.roomID()
        let user = try call.ownUser()
        let body = try call.body()
        guard let isTyping = try body.flag("typing") else {
            throw MatrixError.missingParam("typing")
        }
        let timeout = try body.integer("timeout") ?? 30_000
        guard timeout >= 0 else { throw MatrixError.invalidParam("timeout must not be negative") }
        let longest = call.settings.limits.typingMilliseconds
        let until = WallTime.now.adding(milliseconds: min(UInt64(timeout), longest))
        try call.gateway.reading.setTyping(user, in: roomID, until: isTyping ? until : nil)
        return .empty
    }
}
