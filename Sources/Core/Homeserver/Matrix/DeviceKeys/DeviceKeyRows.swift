package import MatrixModel
package import Primitives
package import Projections

/// The identity keys and fallback keys that a device has published.
package struct DeviceKeysRow: Row {
    /// The signed identity keys in canonical JSON, or empty if the device has not uploaded them.
    package var published: [UInt8]
    /// The fallback keys, one for each algorithm. They are returned when no one-time key is left.
    package var fallbacks: [NamedKey]
    package init(published: [UInt8] = [], fallbacks: [NamedKey] = []) {
        self.published = published
        self.fallbacks = fallbacks
    }
    package func encode(into writer: inout ByteWriter) {
        writer.blob(published)
        writer.keys(fallbacks)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        published = Array(try reader.blob())
        fallbacks = try reader.keys()
    }
}

/// The counts of a device's keys and pending to-device messages, which every sync of the device
/// reads.
package struct DeviceCountsRow: Row, Hashable {
    /// The log index at which this row was created. Older data belongs to an earlier login and was
    /// deleted at logout.
    package var since: LogIndex
    /// The number of unclaimed one-time keys for each algorithm.
    package var oneTime: [ByteString: UInt64] = [:]
    /// The algorithms whose fallback key has not been claimed yet.
    package var unusedFallbacks: [ByteString] = []
    /// The number of pending to-device messages.
    package var waiting: UInt64 = 0
    /// The total size of the pending to-device messages, in bytes.
    package var waitingBytes: UInt64 = 0
    /// The total number of to-device messages that were dropped because the inbox was full.
    package var dropped: UInt64 = 0

    package init(since: LogIndex = .zero) { self.since = since }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(since.raw)
        writer.varint(oneTime.count)
        for (algorithm, count) in oneTime.sorted(by: { $0.key < $1.key }) {
            writer.string(algorithm)
            writer.varint(count)
        }
        writer.strings(unusedFallbacks)
        writer.varint(waiting)
        writer.varint(waitingBytes)
        writer.varint(dropped)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        since = LogIndex(try reader.varint())
        let counts = try reader.list(limit: UploadKeys.oneTimeMax) { reader throws(DecodeError) in
            (try reader.string() as ByteString, try reader.varint())
        }
        oneTime = Dictionary(counts) { $1 }
        unusedFallbacks = try reader.strings(limit: UploadKeys.oneTimeMax)
        waiting = try reader.varint()
        waitingBytes = try reader.varint()
        dropped = try reader.varint()
    }
}

/// A row that remembers the name of a one-time key even after the key is claimed.
///
/// A device that did not receive the response to an upload sends the key again, and the key must
/// not be claimed twice.
package struct OneTimeKeyNameRow: Row {
    package var position: StreamPosition
    /// A digest of the key's content, used to reject a different key with the same name.
    package var digest: UInt64
    package init(position: StreamPosition, digest: UInt64) {
        self.position = position
        self.digest = digest
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(position.raw)
        writer.u64(digest)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        position = StreamPosition(try reader.u64())
        digest = try reader.u64()
    }
}

/// An unclaimed one-time key.
package struct OneTimeKeyRow: Row {
    package var key: NamedKey
    package init(_ key: NamedKey) { self.key = key }
    package func encode(into writer: inout ByteWriter) { key.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        key = try NamedKey(from: &reader)
    }
}

extension StateKeys {
    package func deviceKeys(_ user: UserID, _ device: DeviceID) -> RowKey<DeviceKeysRow> {
        RowKey(key(.deviceKeys).text(user).last(device))
    }
    func deviceKeys(_ user: UserID) -> RowPrefix<DeviceKeysRow> {
        RowPrefix(key(.deviceKeys).text(user))
    }
    func deviceCounts(_ user: UserID, _ device: DeviceID) -> RowKey<DeviceCountsRow> {
        RowKey(key(.deviceCounts).text(user).last(device))
    }
    var deviceCounts: RowPrefix<DeviceCountsRow> { RowPrefix(key(.deviceCounts)) }
    /// One-time keys are sorted by algorithm and then by upload order.
    func oneTimeKey(
        _ user: UserID,
        _ device: DeviceID,
        _ algorithm: ByteString,
        _ position: StreamPosition
    ) -> RowKey<OneTimeKeyRow> {
        RowKey(key(.oneTimeKey).text(user).text(device).text(algorithm).u64(position.raw))
    }
    /// The row of a one-time key that is counted but cannot be claimed. See `OneTimeKeysVoided`.
    func placeholderKey(
        _ user: UserID,
        _ device: DeviceID,
        _ algorithm: ByteString
    ) -> RowKey<OneTimeKeyRow> { oneTimeKey(user, device, algorithm, .zero) }
    func oneTimeKeys(
        _ user: UserID,
        _ device: DeviceID,
        _ algorithm: ByteString
    ) -> RowPrefix<OneTimeKeyRow> {
        RowPrefix(key(.oneTimeKey).text(user).text(device).text(algorithm))
    }
    func oneTimeKeys(_ user: UserID, _ device: DeviceID) -> RowPrefix<OneTimeKeyRow> {
        RowPrefix(key(.oneTimeKey).text(user).text(device))
    }
    func oneTimeKeyName(
        _ user: UserID,
        _ device: DeviceID,
        _ name: ByteString
    ) -> RowKey<OneTimeKeyNameRow> {
        RowKey(key(.oneTimeKeyName).text(user).text(device).last(name))
    }
    func oneTimeKeyNames(_ user: UserID, _ device: DeviceID) -> RowPrefix<OneTimeKeyNameRow> {
        RowPrefix(key(.oneTimeKeyName).text(user).text(device))
    }
    /// The log index at which `user`'s devices last needed to query `subject`'s keys again.
    ///
    /// This covers changes that rooms do not report: changes to the user's own keys, and the user's
    /// signatures of other users.
    func keyUpdates(_ user: UserID, of subject: UserID) -> RowKey<Counter> {
        RowKey(key(.keyUpdates).text(user).last(subject))
    }
    func keyUpdates(_ user: UserID) -> RowPrefix<Counter> { RowPrefix(key(.keyUpdates).text(user)) }
}

extension StateReader {
    package func deviceKeys(_ user: UserID, _ device: DeviceID) throws -> DeviceKeysRow? {
        try self[keys.deviceKeys(user, device)]
    }

    /// Returns the identity keys of each device that has published them.
    package func publishedKeys(of user: UserID) throws -> [(deviceID: DeviceID, keys: [UInt8])] {
        try named(keys.deviceKeys(user)).compactMap {
            $0.row.published.isEmpty ? nil : ($0.name, $0.row.published)
        }
    }

    package func deviceCounts(_ user: UserID, _ device: DeviceID) throws -> DeviceCountsRow {
        try self[keys.deviceCounts(user, device)] ?? DeviceCountsRow()
    }

    /// Returns the counts of the matching users' devices that have ever had keys or messages.
    package func deviceCounts(
        ofUsers matches: (UserID) -> Bool
    ) throws -> [(UserID, DeviceID, DeviceCountsRow)] {
        var found: [(UserID, DeviceID, DeviceCountsRow)] = []
        try scan(keys.deviceCounts) { key, value in
            if let user = key.text().map({ UserID(trusted: $0) }), matches(user),
                let device = key.last(as: DeviceID.self)
            {
                found.append((user, device, try DeviceCountsRow(Array(value))))
            }
            return true
        }
        return found
    }

    /// Returns the one-time key that the next claim receives.
    func nextOneTimeKey(
        _ user: UserID,
        _ device: DeviceID,
        _ algorithm: ByteString
    ) throws -> (position: StreamPosition, key: NamedKey)? {
        var found: (StreamPosition, NamedKey)?
        try rows(keys.oneTimeKeys(user, device, algorithm)) { key, row in
            guard let raw = key.u64(), raw > 0 else { return true }
            found = (StreamPosition(raw), row.key)
            return false
        }
        return found
    }

    /// Returns the log index of the last key update that concerns `user`, for each owner of the
    /// keys.
    package func keyUpdates(for user: UserID) throws -> [UserID: LogIndex] {
        Dictionary(try named(keys.keyUpdates(user)).map { ($0.name, LogIndex($0.row.value)) }) {
            $1
        }
    }
}
