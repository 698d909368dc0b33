package import MatrixModel
package import Primitives

/// The cluster went on from a backup: one-time keys that are there may have been handed out after the moment that it
/// holds, and nobody may be handed them again. Their devices see that hardly any is left, and upload others. Their
/// names stay known, or a device that repeats an old upload would bring them back. A fallback key stays, taken for
/// used: so it is replaced soon.
///
/// Of those that nobody had claimed, one is held until others come. matrix-nio takes a count of 0 for no news, and
/// would never upload keys again.
package struct OneTimeKeysVoided: FactPayload {
    package struct Device: Hashable, Sendable {
        package var id: DeviceID
        /// The last one-time key that the device uploaded. It is unclaimed if any key is unclaimed.
        package var last: NamedKey?
        package init(_ id: DeviceID, last: NamedKey? = nil) {
            self.id = id
            self.last = last
        }
    }

    package static var kind: UInt8 { 58 }
    package static var version: UInt8 { 2 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var devices: [Device]

    package init(userID: UserID, devices: [Device]) {
        self.userID = userID
        self.devices = devices
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(devices.count)
        for device in devices {
            writer.string(device.id)
            writer.keys(device.last.map { [$0] } ?? [])
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        devices = try reader.list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            Device(try reader.string(), last: try reader.keys().last)
        }
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        for device in devices {
            rows.deleteUnread(rows.keys.oneTimeKeys(userID, device.id))
            let place = DevicePlace(userID: userID, deviceID: device.id)
            guard var tally = try rows.tally(place) else { continue }
            let left = tally.oneTime
            tally.oneTime = [:]
            tally.unusedFallbacks = []
            if let last = device.last, left[last.algorithm, default: 0] > 0 {
                rows.put(
                    rows.keys.heldKey(userID, device.id, last.algorithm),
                    OneTimeKeyRow(last)
                )
                tally.oneTime[last.algorithm] = 1
            }
            rows.putTally(tally, place)
        }
        rows.note(.user(userID: userID, .devices))
    }
}
