import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// What a device published of itself.
package struct DeviceKeysRow: Row {
    /// The identity keys as the device signed them: canonical JSON, or empty before it did.
    package var published: [UInt8]
    /// One for each algorithm, handed out when no one-time key is left.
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

/// What every sync of a device tells of its keys, and whether messages wait for it.
package struct DeviceTallyRow: Row, Hashable {
    /// The log index that began it: what was there before a logout went with it.
    package var since: LogIndex
    /// One-time keys that are left, by algorithm.
    package var oneTime: [ByteString: UInt64] = [:]
    /// Algorithms whose fallback key nobody was handed yet.
    package var unusedFallbacks: [ByteString] = []
    /// To-device messages.
    package var waiting: UInt64 = 0
    /// Theirs.
    package var waitingBytes: UInt64 = 0
    /// To-device messages that had to make room for others, ever.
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

/// A one-time key's name stays known when the key was handed out: a device that never heard that its
/// upload had come sends it again, and nobody may get the key twice.
package struct OneTimeKeyNameRow: Row {
    package var position: StreamPosition
    /// Of the content: another key of the same name is refused.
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

/// A one-time key that nobody was handed yet.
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
    func deviceTally(_ user: UserID, _ device: DeviceID) -> RowKey<DeviceTallyRow> {
        RowKey(key(.deviceTally).text(user).last(device))
    }
    func deviceTallies(_ user: UserID) -> RowPrefix<DeviceTallyRow> {
        RowPrefix(key(.deviceTally).text(user))
    }
    /// By algorithm, in the order in which they were uploaded.
    func oneTimeKey(
        _ user: UserID,
        _ device: DeviceID,
        _ algorithm: ByteString,
        _ position: StreamPosition
    ) -> RowKey<OneTimeKeyRow> {
        RowKey(key(.oneTimeKey).text(user).text(device).text(algorithm).u64(position.raw))
    }
    /// One that nobody is handed (`OneTimeKeysVoided`).
    func heldKey(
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
    /// The log index at which a user's devices last had a reason to look at somebody's keys again, other than
    /// that rooms say so: at their own, or at those of people whom they signed.
    func keyNews(_ user: UserID, of subject: UserID) -> RowKey<Counter> {
        RowKey(key(.keyNews).text(user).last(subject))
    }
    func keyNews(_ user: UserID) -> RowPrefix<Counter> { RowPrefix(key(.keyNews).text(user)) }
}

extension StateReader {
    package func deviceKeys(_ user: UserID, _ device: DeviceID) throws -> DeviceKeysRow? {
        try self[keys.deviceKeys(user, device)]
    }

    /// By device, those that published none left out.
    package func publishedKeys(of user: UserID) throws -> [(deviceID: DeviceID, keys: [UInt8])] {
        try named(keys.deviceKeys(user)).compactMap {
            $0.row.published.isEmpty ? nil : ($0.name, $0.row.published)
        }
    }

    package func deviceTally(_ user: UserID, _ device: DeviceID) throws -> DeviceTallyRow {
        try self[keys.deviceTally(user, device)] ?? DeviceTallyRow()
    }

    package func deviceTallies(of user: UserID) throws -> [DeviceID: DeviceTallyRow] {
        Dictionary(try named(keys.deviceTallies(user)).map { ($0.name, $0.row) }) { $1 }
    }

    /// The one-time key that is handed out next.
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

    /// By whose keys they are.
    package func keyNews(for user: UserID) throws -> [UserID: LogIndex] {
        Dictionary(try named(keys.keyNews(user)).map { ($0.name, LogIndex($0.row.value)) }) { $1 }
    }
}
