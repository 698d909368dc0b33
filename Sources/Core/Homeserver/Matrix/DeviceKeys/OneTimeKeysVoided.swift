import Primitives

extension OneTimeKeysVoided {
    package var restoreRule: RestoreRule { .undo }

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

extension ByteWriter {
    mutating func lastOfList(_ key: NamedKey?) {
        varint(key == nil ? 0 : 1)
        key?.encode(into: &self)
    }
}

extension ByteReader {
    /// Reads a list of keys, of which only the last one matters.
    mutating func lastOfList() throws(DecodeError) -> NamedKey? {
        try list(limit: UploadKeys.oneTimeMax, NamedKey.init(from:)).last
    }
}
