import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/devices/{deviceId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3devicesdeviceid>
extension Endpoint {
    static let getDevice = Endpoint(
        .get,
        "/devices/{deviceId}",
        by: .userOrService,
        counts: .request
    ) { call in
        guard let device = try await call.ownAccount().device(call.lookupKey("deviceId")) else {
            throw MatrixError.notFound("Device not found")
        }
        return Reply(call.describe(device))
    }
}
