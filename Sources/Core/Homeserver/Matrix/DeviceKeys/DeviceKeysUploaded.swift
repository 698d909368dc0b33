import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A device published keys: what is new of them.
package struct DeviceKeysUploaded: FactPayload {
    package static var kind: UInt8 { 44 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var deviceID: DeviceID
    /// Its identity keys; empty where they stay.
    package var published: [UInt8]
    package var oneTime: [NamedKey]
    package var fallbacks: [NamedKey]
    /// Names of one-time keys that were handed out long ago.
    package var forgotten: [ByteString]

    package init(
        userID: UserID,
        deviceID: DeviceID,
        published: [UInt8],
        oneTime: [NamedKey],
        fallbacks: [NamedKey],
        forgotten: [ByteString]
    ) {
        self.userID = userID
        self.deviceID = deviceID
        self.published = published
        self.oneTime = oneTime
        self.fallbacks = fallbacks
        self.forgotten = forgotten
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.blob(published)
        writer.keys(oneTime)
        writer.keys(fallbacks)
        writer.strings(forgotten)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        published = Array(try reader.blob())
        oneTime = try reader.keys()
        fallbacks = try reader.keys()
        forgotten = try reader.strings(limit: EntryBody.factsMax)
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let device = DevicePlace(userID: userID, deviceID: deviceID)
        var tally = try rows.tally(device) ?? DeviceTallyRow(since: place.index)
        let key = rows.keys.deviceKeys(userID, deviceID)
        var row = try rows[key] ?? DeviceKeysRow()
        if !published.isEmpty {
            row.published = published
            rows.put(rows.keys.keyNews(userID, of: userID), Counter(place.index.raw))
        }
        for fallback in fallbacks {
            row.fallbacks.removeAll { $0.algorithm == fallback.algorithm }
            row.fallbacks.append(fallback)
            tally.unusedFallbacks.removeAll { $0 == fallback.algorithm }
            tally.unusedFallbacks.append(fallback.algorithm)
        }
        rows.put(key, row)
        for algorithm in Set(oneTime.map(\.algorithm)) {
            let held = rows.keys.heldKey(userID, deviceID, algorithm)
            guard try rows[held] != nil else { continue }
            rows.delete(held)
            tally.oneTime[algorithm] = nil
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
            tally.oneTime[algorithm, default: 0] += 1
        }
        for name in forgotten { rows.delete(rows.keys.oneTimeKeyName(userID, deviceID, name)) }
        rows.putTally(tally, device)
        rows.note(.user(userID: userID, .devices))
    }
}

extension NamedKey {
    /// Tells it from others of the same name.
    var digest: UInt64 {
        Digest(of: content).withUnsafeBytes {
            UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 0, as: UInt64.self))
        }
    }
}

extension RowFolder {
    /// A device logged out: its keys go, and what waits for it. Says whether others knew it by its keys.
    mutating func deleteKeys(of device: DeviceID, of user: UserID) throws -> Bool {
        let key = keys.deviceKeys(user, device)
        let isKnown = try self[key]?.published.isEmpty == false
        delete(key)
        let place = DevicePlace(userID: user, deviceID: device)
        // An upload asks for them, perhaps before this is written.
        for algorithm in try tally(place)?.oneTime.keys.sorted() ?? [] {
            delete(keys.heldKey(user, device, algorithm))
        }
        deleteTally(place)
        deleteUnread(keys.oneTimeKeys(user, device))
        deleteUnread(keys.oneTimeKeyNames(user, device))
        deleteUnread(keys.toDevice(user, device))
        // The same ID may come back with other keys.
        deleteUnread(keys.signatures(user, of: user, ByteString(device)))
        // What it signed nobody can check any more, and everybody who asks for the user's keys would read.
        if let vouching = try self[keys.crossSigning(user)],
            let master = CrossSigningKeys.id(of: vouching.master)
        {
            let made = KeySignature(
                target: user,
                targetID: master,
                keyID: KeySignature.name(ByteString(device)),
                signature: ""
            )
            delete(keys.signature(user, made))
        }
        return isKnown
    }
}
