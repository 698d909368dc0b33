import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// `PUT /_matrix/client/v3/devices/{deviceId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3devicesdeviceid>
extension Endpoint {
    static let renameDevice = Endpoint(
        .put,
        "/devices/{deviceId}",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let device = try call.deviceID()
        let name = try call.body().text("display_name")
        guard name?.utf8.count ?? 0 <= NewDevice.nameBytesMax else {
            throw MatrixError.tooLarge(
                "A device display name must not be longer than \(NewDevice.nameBytesMax) bytes"
            )
        }
        if let account = try await call.bridgedAccount(), try account.device(device) == nil {
            return try await call.addAppServiceDevice(device, name: name)
        }
        guard let name else {
            // There is nothing to change, but the device must exist.
            guard try await call.ownAccount().device(device) != nil else {
                throw MatrixError.notFound("Device not found")
            }
            return .empty
        }
        if try await call.latest(call.user).deviceKeys(of: call.user, device)?.isEmpty == false {
            // Other users fetch the device's keys again, because the keys include the name.
            guard try await call.ownAccount().device(device)?.name != name else { return .empty }
            try await call.chargeKeyChange()
        }
        try await call.perform(
            .renameDevice(RenameDevice(userID: call.user, deviceID: device, name: name)),
            in: call.session.partition
        )
        return .empty
    }
}
