import Primitives
import Projections

extension DevicesRemoved {
    package var restoreRule: RestoreRule { .sessions(.signOut(self)) }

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
