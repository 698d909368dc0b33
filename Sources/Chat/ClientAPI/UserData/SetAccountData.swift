import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives

/// `PUT /_matrix/client/v3/user/{userId}/account_data/{type}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3useruseridaccount_datatype>
extension Endpoint {
    static let setAccountData = Endpoint(
        .put,
        "/user/{userId}/account_data/{type}",
        by: .userOrService,
        counts: .request,
        body: .accountData,
        options: .whileSuspended
    ) { call in
        try await call.setAccountData(room: nil)
    }
}

/// `PUT /_matrix/client/v3/user/{userId}/rooms/{roomId}/account_data/{type}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3useruseridroomsroomidaccount_datatype>
extension Endpoint {
    static let setRoomAccountData = Endpoint(
        .put,
        "/user/{userId}/rooms/{roomId}/account_data/{type}",
        by: .userOrService,
        counts: .request,
        body: .accountData,
        options: .whileSuspended
    ) { call in
        try await call.setAccountData(room: try call.roomID())
    }
}

extension Call {
    fileprivate func setAccountData(room roomID: RoomID?) async throws -> Reply {
        let user = try ownUser()
        let type = try accountDataType()
        let body = try body()
        switch type {
        case "m.fully_read", "m.push_rules":
            throw MatrixError(
                .badJSON,
                "This account data type is managed by the server and cannot be set through this endpoint",
                status: 405
            )
        default: break
        }
        try await perform(
            .setAccountData(
                SetAccountData(
                    userID: user,
                    roomID: roomID,
                    type: type,
                    content: Array(body.rawBytes)
                )
            ),
            in: session.partition
        )
        return .empty
    }

    func accountDataType() throws(MatrixError) -> ByteString {
        let type = ByteString(path("type"))
        guard (1...255).contains(type.utf8.count) else {
            throw .invalidParam("An account data type must be 1 to 255 bytes long")
        }
        return type
    }
}
