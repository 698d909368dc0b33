package import MatrixModel
package import Primitives
import Projections

/// A fact that records that devices logged out, which revokes their tokens.
package struct DevicesRemoved: FactPayload {
    package static var kind: UInt8 { 35 }
    package var restoreRule: RestoreRule { .sessions(.signOut(self)) }
    package var userID: UserID
    package var deviceIDs: [DeviceID]

    package init(userID: UserID, deviceIDs: [DeviceID]) {
        self.userID = userID
        self.deviceIDs = deviceIDs
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.strings(deviceIDs)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceIDs = try reader.strings(limit: EntryBody.factsMax)
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let dehydratedKey = rows.keys.dehydratedDevice(userID)
        if let row = try rows[dehydratedKey], deviceIDs.contains(row.deviceID) {
            rows.delete(dehydratedKey)
        }
        for device in deviceIDs {
            let key = rows.keys.device(userID, device)
            if let row = try rows[key], !row.tokenMAC.isEmpty {
                rows.delete(rows.keys.accessToken(row.tokenMAC))
            }
            rows.delete(key)
            if try rows.deleteKeys(of: device, of: userID) {
                rows.put(rows.keys.keyUpdates(userID, of: userID), Counter(place.index.raw))
            }
        }
        rows.notify(.user(userID: userID, .devices))
        rows.notify(.tokensRevoked(userID: userID, deviceIDs: deviceIDs))
    }
}
