import GatewayCore
import HTTPService
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// `GET /_matrix/client/v3/user/{userId}/account_data/{type}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3useruseridaccount_datatype>
extension Endpoint {
    static let getAccountData = Endpoint(
        .get,
        "/user/{userId}/account_data/{type}",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        _ = try call.ownUser()
        let type = try call.accountDataType()
        // Push rules are returned in full, including the server's defaults.
        if type == "m.push_rules" { return Reply(try await call.pushRules().content) }
        return try await call.accountData(type)
    }
}

/// `GET /_matrix/client/v3/user/{userId}/rooms/{roomId}/account_data/{type}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3useruseridroomsroomidaccount_datatype>
extension Endpoint {
    static let getRoomAccountData = Endpoint(
        .get,
        "/user/{userId}/rooms/{roomId}/account_data/{type}",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        _ = try call.ownUser()
        let roomID = try call.roomID()
        return try await call.accountData(try call.accountDataType(), in: roomID)
    }
}

extension Call {
    fileprivate func accountData(_ type: ByteString, in roomID: RoomID? = nil) async throws -> Reply
    {
        guard let content = try await ownAccount().accountData(type, in: roomID) else {
            throw MatrixError.notFound("Account data not found")
        }
        return Reply(content)
    }
}
