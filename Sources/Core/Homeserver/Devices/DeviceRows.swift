package import Encryption
import Keyspace
package import Primitives
package import Projections

package struct DeviceRow: Row {
    package var tokenMAC: [UInt8]
    package var createdAt: UInt64
    package var sealedName: [UInt8]
    package init(tokenMAC: [UInt8], createdAt: UInt64, sealedName: [UInt8]) {
        self.tokenMAC = tokenMAC
        self.createdAt = createdAt
        self.sealedName = sealedName
    }
    package func encode(into writer: inout ByteWriter) {
        writer.blob(tokenMAC)
        writer.varint(createdAt)
        writer.blob(sealedName)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        tokenMAC = Array(try reader.blob())
        createdAt = try reader.varint()
        sealedName = Array(try reader.blob())
    }
}

/// Whose token a MAC belongs to.
package struct TokenRow: Row {
    package var userID: String
    package var deviceID: String
    /// Of tokens that are renewed: the latest renewal whose tokens the client uses (`Renewal`).
    package var renewal: UInt64
    /// When it began to, in milliseconds since 1970.
    package var renewedAt: UInt64
    package init(userID: String, deviceID: String, renewal: UInt64 = 0, renewedAt: UInt64 = 0) {
        self.userID = userID
        self.deviceID = deviceID
        self.renewal = renewal
        self.renewedAt = renewedAt
    }
    package static var version: UInt8 { 3 }
    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.varint(renewal)
        writer.varint(renewedAt)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        renewal = try reader.varint()
        renewedAt = try reader.varint()
    }
}

extension StateKeys {
    package func device(_ user: String, _ device: String) -> RowKey<DeviceRow> {
        RowKey(key(.device).text(user).last(device))
    }
    package func devices(_ user: String) -> RowPrefix<DeviceRow> {
        RowPrefix(key(.device).text(user))
    }
    package func accessToken(_ mac: [UInt8]) -> RowKey<TokenRow> {
        RowKey(key(.accessToken).raw(mac))
    }
}

extension ItemBinding {
    package static func device(_ user: String, _ device: String) -> ItemBinding {
        ItemBinding(user: user, kind: .device, name: device)
    }
}

extension StateReader {
    package func token(_ mac: [UInt8]) throws -> TokenRow? { try self[keys.accessToken(mac)] }
    package func device(_ user: String, _ device: String) throws -> DeviceRow? {
        try self[keys.device(user, device)]
    }
    package func devices(_ user: String) throws -> [(deviceID: String, row: DeviceRow)] {
        try named(keys.devices(user)).map { ($0.name, $0.row) }
    }
}
