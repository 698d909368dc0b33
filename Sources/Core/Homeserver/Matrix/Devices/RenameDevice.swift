import MatrixModel
package import Primitives

extension RenameDevice {
    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            guard try decider.rows.device(userID, deviceID) != nil else {
                return .rejected(.notFound("Device not found"))
            }
            let sealed = decider.encrypt(Array(name.utf8), .device(userID, deviceID), key)
            let fact = DeviceRenamed(userID: userID, deviceID: deviceID, sealedName: sealed)
            // The name is returned with the device's keys.
            let hasKeys = try decider.rows.deviceKeys(userID, deviceID)?.published.isEmpty == false
            let notifications = hasKeys ? try decider.broadcastDeviceList(of: userID) : []
            return .append([.deviceRenamed(fact)] + notifications, .done)
        }
    }
}
