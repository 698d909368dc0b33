package import MatrixModel
package import Primitives

/// A fact that records that a device logged in, or that an existing device got a new token.
package struct DeviceAdded: FactPayload {
    package static var kind: UInt8 { 33 }
    package var restoreRule: RestoreRule { .sessions(.revokeReplacedToken(self)) }
    package static var version: UInt8 { 3 }
    package var userID: UserID
    package var deviceID: DeviceID
    package var tokenMAC: [UInt8]
    package var createdAt: WallTime
    package var sealedName: [UInt8]
    /// The new value of `AccountRow.networks`: the networks from which the user has logged in.
    package var networks: [UInt64]
    /// The time of this login. It is later than `createdAt` if the device existed before.
    package var loggedInAt: WallTime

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

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.blob(tokenMAC)
        writer.varint(createdAt)
        writer.blob(sealedName)
        writer.networks(networks)
        writer.varint(loggedInAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        tokenMAC = Array(try reader.blob())
        createdAt = try reader.wallTime()
        sealedName = Array(try reader.blob())
        networks = try reader.networks()
        loggedInAt = try reader.wallTime()
    }

    package var encryptedItems: [[UInt8]] { [sealedName] }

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
