package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The stored dehydrated device of an account.
///
/// A dehydrated device receives message keys while its user is logged out everywhere, and a client
/// with the user's client recovery key can rehydrate it. An account has at most one. It has keys
/// and an inbox like any other device, but no access token.
package struct DehydratedDeviceRow: Row, Hashable {
    package var deviceID: DeviceID
    /// The JSON object needed for rehydration. The client encrypted it, and the server encrypts it
    /// again.
    package var sealedData: [UInt8]
    package init(deviceID: DeviceID, sealedData: [UInt8]) {
        self.deviceID = deviceID
        self.sealedData = sealedData
    }
    package var sizeHint: Int { 64 + sealedData.count }
    package func encode(into writer: inout ByteWriter) {
        writer.string(deviceID)
        writer.blob(sealedData)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        deviceID = try reader.string()
        sealedData = Array(try reader.blob())
    }
}

extension StateKeys {
    func dehydratedDevice(_ user: UserID) -> RowKey<DehydratedDeviceRow> {
        RowKey(key(.dehydratedDevice).last(user))
    }
}

extension ItemBinding {
    package static func dehydratedDevice(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .other, name: "dehydrated device")
    }
}

extension StateReader {
    package func dehydratedDevice(of user: UserID) throws -> DehydratedDeviceRow? {
        try self[keys.dehydratedDevice(user)]
    }

    /// Returns the user's devices except the dehydrated device.
    package func loggedInDevices(_ user: UserID) throws -> [(deviceID: DeviceID, row: DeviceRow)] {
        let dehydrated = try dehydratedDevice(of: user)?.deviceID
        return try devices(user).filter { $0.deviceID != dehydrated }
    }
}
