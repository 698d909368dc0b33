package import MatrixModel
package import Primitives

/// A fact that invalidates a user's one-time keys after the cluster is restored from a backup.
///
/// The stored keys may have been claimed after the restore point, and must not be claimed again.
/// The devices see that almost no keys are left and upload new ones. The key names are retained, so
/// that a repeated old upload cannot bring the keys back. Fallback keys remain but are marked as
/// used, so that devices replace them soon.
///
/// One unclaimed key remains as a placeholder until new keys arrive, because matrix-nio treats a
/// count of 0 as "unchanged" and would never upload keys again.
package struct OneTimeKeysVoided: FactPayload {
    /// A device whose one-time keys are invalidated.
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
    package var restoreRule: RestoreRule { .undo }
    package static var version: UInt8 { 2 }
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

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        for device in devices {
            let place = UserDeviceID(userID: userID, deviceID: device.id)
            try rows.deleteOneTimeKeys(of: place)
            guard var counts = try rows.countsRow(place) else { continue }
            let left = counts.oneTime
            counts.oneTime = [:]
            counts.unusedFallbacks = []
            if let last = device.last, left[last.algorithm, default: 0] > 0 {
                rows.put(
                    rows.keys.placeholderKey(userID, device.id, last.algorithm),
                    OneTimeKeyRow(last)
                )
                counts.oneTime[last.algorithm] = 1
            }
            rows.putDeviceCounts(counts, place)
        }
        rows.notify(.user(userID: userID, .devices))
    }
}
