import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel

/// `DELETE /_matrix/client/v3/devices/{deviceId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#delete_matrixclientv3devicesdeviceid>
extension Endpoint {
    static let deleteDevice = Endpoint(
        .delete,
        "/devices/{deviceId}",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended,
        work: .account { call in
            let device = try call.base.deviceID()
            let body = try call.optionalBody()
            let account = try await call.confirmUnlessBridged(body)
            try await call.perform(
                .removeDevices(RemoveDevices(userID: call.user, deviceIDs: [device])),
                confirmedBy: account
            )
            return .empty
        }
    )
}
