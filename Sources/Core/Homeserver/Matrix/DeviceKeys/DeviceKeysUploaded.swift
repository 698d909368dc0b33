import Encryption
import MatrixModel
import Primitives
import Projections

extension DeviceKeysUploaded {
    package var restoreRule: RestoreRule { .sessions(.voidOneTimeKeys(self)) }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let device = UserDeviceID(userID: userID, deviceID: deviceID)
        var counts = try rows.countsRow(device) ?? DeviceCountsRow(since: place.index)
        let key = rows.keys.deviceKeys(userID, deviceID)
        var row = try rows[key] ?? DeviceKeysRow()
        if !published.isEmpty {
            row.published = published
            rows.put(rows.keys.keyUpdates(userID, of: userID), Counter(place.index.raw))
        }
        for fallback in fallbacks {
            row.fallbacks.removeAll { $0.algorithm == fallback.algorithm }
            row.fallbacks.append(fallback)
            counts.unusedFallbacks.removeAll { $0 == fallback.algorithm }
            counts.unusedFallbacks.append(fallback.algorithm)
        }
        rows.put(key, row)
        for algorithm in Set(oneTime.map(\.algorithm)) {
            let placeholder = rows.keys.placeholderKey(userID, deviceID, algorithm)
            guard try rows[placeholder] != nil else { continue }
            rows.delete(placeholder)
            counts.oneTime[algorithm] = nil
        }
        for (ordinal, one) in oneTime.enumerated() {
            let position = StreamPosition(place.index, ordinal)
            let algorithm = one.algorithm
            rows.put(
                rows.keys.oneTimeKey(userID, deviceID, algorithm, position),
                OneTimeKeyRow(one)
            )
            rows.put(
                rows.keys.oneTimeKeyName(userID, deviceID, one.name),
                OneTimeKeyNameRow(position: position, digest: one.digest)
            )
            counts.oneTime[algorithm, default: 0] += 1
        }
        for name in forgotten { rows.delete(rows.keys.oneTimeKeyName(userID, deviceID, name)) }
        rows.putDeviceCounts(counts, device)
        rows.notify(.user(userID: userID, published.isEmpty ? .deviceCounts : .devices))
    }
}

extension NamedKey {
    /// A digest of the content that distinguishes keys with the same name.
    var digest: UInt64 {
        Digest(of: content).withUnsafeBytes {
            UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 0, as: UInt64.self))
        }
    }
}

extension Projector {
    /// Deletes the unclaimed one-time keys of a device. Call it before resetting their counts.
    mutating func deleteOneTimeKeys(of device: UserDeviceID) throws {
        // A later upload may read the placeholders before this batch is written.
        for algorithm in try countsRow(device)?.oneTime.keys.sorted() ?? [] {
            delete(keys.placeholderKey(device.userID, device.deviceID, algorithm))
        }
        deleteBlind(keys.oneTimeKeys(device.userID, device.deviceID))
    }

    /// Deletes the keys and pending to-device messages of a device that logged out.
    ///
    /// - Returns: Whether the device had published identity keys.
    mutating func deleteKeys(of device: DeviceID, of user: UserID) throws -> Bool {
        let key = keys.deviceKeys(user, device)
        let isKnown = try self[key]?.published.isEmpty == false
        delete(key)
        let place = UserDeviceID(userID: user, deviceID: device)
        try deleteOneTimeKeys(of: place)
        deleteDeviceCounts(place)
        deleteBlind(keys.oneTimeKeyNames(user, device))
        deleteBlind(keys.toDevice(user, device))
        // A new device may reuse the ID with different keys.
        deleteBlind(keys.signatures(user, of: user, ByteString(device)))
        // The device's signature of the master key can no longer be verified, and every query for
        // the user's keys would read it.
        if let crossSigningKeys = try self[keys.crossSigning(user)],
            let master = CrossSigningKeys.id(of: crossSigningKeys.master)
        {
            let deviceSignature = KeySignature(
                target: user,
                targetID: master,
                keyID: KeySignature.name(ByteString(device)),
                signature: ""
            )
            delete(keys.signature(user, deviceSignature))
        }
        return isKnown
    }
}
