package import MatrixModel
package import Primitives
import Projections

/// Devices logged out; their tokens are void.
package struct DevicesRemoved: FactPayload {
    package static var kind: UInt8 { 35 }
    package static var retention: Retention { .passing }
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let asleep = rows.keys.dehydratedDevice(userID)
        if let row = try rows[asleep], deviceIDs.contains(row.deviceID) { rows.delete(asleep) }
        for device in deviceIDs {
            let key = rows.keys.device(userID, device)
            if let row = try rows[key], !row.tokenMAC.isEmpty {
                rows.delete(rows.keys.accessToken(row.tokenMAC))
            }
            rows.delete(key)
            if try rows.deleteKeys(of: device, of: userID) {
                rows.put(rows.keys.keyNews(userID, of: userID), Counter(place.index.raw))
            }
        }
        rows.note(.user(userID: userID, .devices))
        rows.note(.tokensVoided(userID: userID, deviceIDs: deviceIDs))
    }
}
