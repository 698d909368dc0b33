package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// A stored device: the MAC of its access token, its creation time and its encrypted display name.
package struct DeviceRow: Row {
    package var tokenMAC: [UInt8]
    package var createdAt: WallTime
    package var sealedName: [UInt8]
    package init(tokenMAC: [UInt8], createdAt: WallTime, sealedName: [UInt8]) {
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
        createdAt = try reader.wallTime()
        sealedName = Array(try reader.blob())
    }
}

/// The user and device that own an access token, stored under the token's MAC.
package struct TokenRow: Row {
    package var userID: UserID
    package var deviceID: DeviceID
    /// For refreshable tokens, the latest generation that the client has used. See
    /// `RefreshGeneration`.
    package var refreshGeneration: UInt64
    /// The time at which the client first used that generation.
    package var refreshedAt: WallTime
    package var loggedInAt: WallTime
    /// The time of the last recorded use. Most requests are not recorded.
    package var usedAt: WallTime
    package var refreshHistory = RefreshHistory()
    /// Whether `SessionsEnded` has ended the session.
    package var hasEnded = false
    package init(
        userID: UserID,
        deviceID: DeviceID,
        refreshGeneration: UInt64 = 0,
        refreshedAt: WallTime = .zero,
        loggedInAt: WallTime = .zero
    ) {
        self.userID = userID
        self.deviceID = deviceID
        self.refreshGeneration = refreshGeneration
        self.refreshedAt = refreshedAt
        self.loggedInAt = loggedInAt
        usedAt = loggedInAt
    }
    package static var version: UInt8 { 4 }
    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.varint(refreshGeneration)
        writer.varint(refreshedAt)
        writer.varint(loggedInAt)
        writer.varint(usedAt)
        refreshHistory.encode(into: &writer)
        if hasEnded { writer.bool(true) }
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        refreshGeneration = try reader.varint()
        refreshedAt = try reader.wallTime()
        loggedInAt = try reader.wallTime()
        usedAt = try reader.wallTime()
        refreshHistory = try RefreshHistory(from: &reader)
        if reader.isAtEnd { return }
        // False is never written, so such a byte is not part of the row.
        guard try reader.u8() == 1 else { throw .trailingBytes(1) }
        hasEnded = true
    }
}

extension DeviceID {
    /// Returns whether both IDs are canonically equivalent, like `K` and the Kelvin sign.
    /// Such IDs look the same, so a user may not have both.
    func isUnicodeEquivalent(to other: DeviceID) -> Bool { raw == other.raw }
}

extension StateKeys {
    package func device(_ user: UserID, _ device: DeviceID) -> RowKey<DeviceRow> {
        RowKey(key(.device).text(user).last(device))
    }
    package func devices(_ user: UserID) -> RowPrefix<DeviceRow> {
        RowPrefix(key(.device).text(user))
    }
    package var accessTokens: RowPrefix<TokenRow> { RowPrefix(key(.accessToken)) }
    package func accessToken(_ mac: [UInt8]) -> RowKey<TokenRow> {
        RowKey(key(.accessToken).raw(mac))
    }
}

extension ItemBinding {
    package static func device(_ user: UserID, _ device: DeviceID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .device, name: device.raw)
    }
}

extension StateReader {
    package func token(_ mac: [UInt8]) throws -> TokenRow? { try self[keys.accessToken(mac)] }
    package func device(_ user: UserID, _ device: DeviceID) throws -> DeviceRow? {
        try self[keys.device(user, device)]
    }
    package func devices(_ user: UserID) throws -> [(deviceID: DeviceID, row: DeviceRow)] {
        try named(keys.devices(user)).map { ($0.name, $0.row) }
    }
}
