import GatewayCore
import HTTPService
import MatrixModel

// Stubs for features that this server lacks. Clients call these endpoints at startup and treat an
// error as a server failure.

/// `GET /_matrix/client/v3/account/3pid`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3account3pid>
extension Endpoint {
    static let thirdPartyIDs = Endpoint(.get, "/account/3pid") { _ in Reply(["threepids": []]) }
}

/// `GET /_matrix/client/v3/thirdparty/…`
/// <https://spec.matrix.org/v1.19/client-server-api/#third-party-lookups>
extension Endpoint {
    static let thirdPartyProtocols = Endpoint(.get, "/thirdparty/protocols") { _ in .empty }
    static let thirdPartyRooms = Endpoint(.get, "/thirdparty/location") { _ in
        Reply(JSONValue.array([]))
    }
    static let thirdPartyUsers = Endpoint(.get, "/thirdparty/user") { _ in
        Reply(JSONValue.array([]))
    }
}
