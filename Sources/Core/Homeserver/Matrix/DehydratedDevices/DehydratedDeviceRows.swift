package import Encryption
import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// A device that nobody holds: it takes in message keys while its user is logged out everywhere, and whoever has their
/// recovery key wakes it up. An account has one at most. It has keys and an inbox as every device, and no token.
package struct DehydratedDeviceRow: Row, Hashable {
    package var deviceID: DeviceID
    /// What wakes it up, which its user encrypted: a JSON object, sealed as well.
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

    /// Devices that somebody logged in with.
    func loggedIn(_ user: UserID) throws -> [(deviceID: DeviceID, row: DeviceRow)] {
        let asleep = try dehydratedDevice(of: user)?.deviceID
        return try devices(user).filter { $0.deviceID != asleep }
    }
}
