import Encryption
package import MatrixModel
package import Primitives

/// A command that changes the display name of a device.
package struct RenameDevice: UserCommand {
    package var userID: UserID
    package var deviceID: DeviceID
    package var name: String
    package init(userID: UserID, deviceID: DeviceID, name: String) {
        self.userID = userID
        self.deviceID = deviceID
        self.name = name
    }

    package static var kind: UInt8 { 27 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.string(name)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        name = try reader.string()
    }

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
