import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `GET /_matrix/client/v3/devices`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3devices>
extension Endpoint {
    static let devices = Endpoint(.get, "/devices", by: .userOrService, counts: .request) { call in
        let account = try await call.ownAccount()
        return Reply(["devices": .array(try account.devices().map(call.describe))])
    }
}

extension Call {
    /// Returns a device as its owner sees it. Clients expect every field to be present, even if it
    /// is null.
    func describe(_ device: AccountView.Device) -> JSONValue {
        let seen = gateway.lastSeen[user, device.id]
        return [
            "device_id": .string(device.id.raw), "user_id": .string(user.raw),
            "display_name": device.name.map { .string($0) } ?? .null,
            "last_seen_ip": seen.map { .string($0.address) } ?? .null,
            "last_seen_ts": seen.map { .integer(Int64(clamping: $0.time.milliseconds)) } ?? .null,
        ]
    }
}
