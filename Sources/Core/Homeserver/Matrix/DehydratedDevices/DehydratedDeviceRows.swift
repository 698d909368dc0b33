package import Encryption
package import MatrixModel
package import Projections

extension DehydratedDeviceRow {
    package var sizeHint: Int { 64 + sealedData.count }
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
