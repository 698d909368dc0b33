import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel

/// `POST /_matrix/client/v3/delete_devices`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3delete_devices>
extension Endpoint {
    static let deleteDevices = Endpoint(
        .post,
        "/delete_devices",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended,
        work: .account { call in
            let body = try call.body()
            guard let devices = try body.texts("devices") else {
                throw MatrixError.missingParam("devices")
            }
            guard devices.count <= 1_000 else {
                throw MatrixError.invalidParam("A request may delete at most 1,000 devices")
            }
            let unique = Set(try devices.map { try DeviceID.parse($0, in: "devices") })
            let account = try await call.confirmUnlessBridged(body)
            // The command would interpret an empty list as all devices.
            guard !devices.isEmpty else { return .empty }
            try await call.perform(
                .removeDevices(RemoveDevices(userID: call.user, deviceIDs: unique.sorted())),
                confirmedBy: account
            )
            return .empty
        }
    )
}
