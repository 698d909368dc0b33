package import MatrixModel
package import Primitives

extension DeviceAdded {
    package var restoreRule: RestoreRule { .sessions(.revokeReplacedToken(self)) }

    package init(
        userID: UserID,
        deviceID: DeviceID,
        tokenMAC: [UInt8],
        createdAt: WallTime,
        sealedName: [UInt8],
        networks: [UInt64],
        loggedInAt: WallTime? = nil
    ) {
        self.userID = userID
        self.deviceID = deviceID
        self.tokenMAC = tokenMAC
        self.createdAt = createdAt
        self.sealedName = sealedName
        self.networks = networks
        self.loggedInAt = loggedInAt ?? createdAt
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let key = rows.keys.device(userID, deviceID)
        if let before = try rows[key] {
            rows.delete(rows.keys.accessToken(before.tokenMAC))
            rows.notify(.tokensRevoked(userID: userID, deviceIDs: [deviceID]))
        }
        rows.put(key, DeviceRow(tokenMAC: tokenMAC, createdAt: createdAt, sealedName: sealedName))
        let token = TokenRow(userID: userID, deviceID: deviceID, loggedInAt: loggedInAt)
        rows.put(rows.keys.accessToken(tokenMAC), token)
        if !networks.isEmpty {
            try rows.change(rows.keys.account(userID)) { $0.networks = networks }
        }
    }
}
