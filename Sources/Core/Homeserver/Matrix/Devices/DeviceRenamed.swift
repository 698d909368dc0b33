package import MatrixModel
package import Primitives
import Projections

/// A fact that records a device's new display name, encrypted.
package struct DeviceRenamed: FactPayload {
    package static var kind: UInt8 { 34 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var deviceID: DeviceID
    package var sealedName: [UInt8]

    package init(userID: UserID, deviceID: DeviceID, sealedName: [UInt8]) {
        self.userID = userID
        self.deviceID = deviceID
        self.sealedName = sealedName
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.blob(sealedName)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        sealedName = Array(try reader.blob())
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        try rows.change(rows.keys.device(userID, deviceID)) { $0.sealedName = sealedName }
        guard try rows[rows.keys.deviceKeys(userID, deviceID)]?.published.isEmpty == false else {
            return
        }
        rows.put(rows.keys.keyUpdates(userID, of: userID), Counter(place.index.raw))
        rows.notify(.user(userID: userID, .devices))
    }
}
