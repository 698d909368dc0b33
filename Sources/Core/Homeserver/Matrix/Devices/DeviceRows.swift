package import Encryption
package import MatrixModel
package import Primitives
package import Projections

extension TokenRow {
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
