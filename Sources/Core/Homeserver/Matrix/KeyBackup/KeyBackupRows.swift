package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The metadata of a backup of a user's message keys, which clients encrypt and the server cannot
/// read.
///
/// Backup versions are increasing numbers and are never reused.
package struct KeyBackupRow: Row, Hashable {
    package var algorithm: ByteString
    /// A JSON object that is opaque to the server.
    package var authData: [UInt8]
    package var count: UInt64
    /// A counter that increases with each change to the keys.
    package var changes: UInt64
    package init(algorithm: ByteString, authData: [UInt8], count: UInt64 = 0, changes: UInt64 = 0) {
        self.algorithm = algorithm
        self.authData = authData
        self.count = count
        self.changes = changes
    }
    package func encode(into writer: inout ByteWriter) {
        writer.string(algorithm)
        writer.blob(authData)
        writer.varint(count)
        writer.varint(changes)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        algorithm = try reader.string()
        authData = Array(try reader.blob())
        count = try reader.varint()
        changes = try reader.varint()
    }
}

/// The identifier of a key in a backup: its room and its session.
package struct BackedUpKeyID: Hashable, Sendable {
    package var roomID: RoomID
    package var sessionID: ByteString
    package init(roomID: RoomID, sessionID: ByteString) {
        self.roomID = roomID
        self.sessionID = sessionID
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.string(sessionID)
    }
    init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        sessionID = try reader.string()
    }
}

/// One key in a key backup. Of two keys for the same session, the better one is retained.
package struct BackedUpKeyRow: Row, Hashable {
    package var firstMessageIndex: UInt64
    package var forwardedCount: UInt64
    package var isVerified: Bool
    /// The `session_data` JSON object. The server encrypts it again, so that erasing the user also
    /// erases the key.
    package var data: [UInt8]
    package init(
        firstMessageIndex: UInt64,
        forwardedCount: UInt64,
        isVerified: Bool,
        data: [UInt8]
    ) {
        self.firstMessageIndex = firstMessageIndex
        self.forwardedCount = forwardedCount
        self.isVerified = isVerified
        self.data = data
    }
    package var sizeHint: Int { 48 + data.count }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(firstMessageIndex)
        writer.varint(forwardedCount)
        writer.bool(isVerified)
        writer.blob(data)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        firstMessageIndex = try reader.varint()
        forwardedCount = try reader.varint()
        isVerified = try reader.bool()
        data = Array(try reader.blob())
    }

    /// Returns whether this key should replace `other`. A verified key wins, then the lower first
    /// message index, then the lower forwarded count.
    func isBetter(than other: BackedUpKeyRow) -> Bool {
        if isVerified != other.isVerified { return isVerified }
        return (firstMessageIndex, forwardedCount)
            < (other.firstMessageIndex, other.forwardedCount)
    }
}

extension StateKeys {
    func keyBackup(_ user: UserID, _ version: UInt64) -> RowKey<KeyBackupRow> {
        RowKey(key(.keyBackup).text(user).u64(version))
    }
    func keyBackups(_ user: UserID) -> RowPrefix<KeyBackupRow> {
        RowPrefix(key(.keyBackup).text(user))
    }
    func backedUpKey(
        _ user: UserID,
        _ version: UInt64,
        _ id: BackedUpKeyID
    ) -> RowKey<BackedUpKeyRow> {
        RowKey(key(.backedUpKey).text(user).u64(version).text(id.roomID).last(id.sessionID))
    }
    func backedUpKeys(
        _ user: UserID,
        _ version: UInt64,
        in room: RoomID? = nil
    ) -> RowPrefix<BackedUpKeyRow> {
        let all = key(.backedUpKey).text(user).u64(version)
        return RowPrefix(room.map { all.text($0) } ?? all)
    }
}

extension ItemBinding {
    package static func backedUpKey(_ user: UserID, _ id: BackedUpKeyID) -> ItemBinding {
        ItemBinding(
            user: user.raw,
            kind: .other,
            name: "key\u{0}\(id.roomID)\u{0}\(id.sessionID)"
        )
    }
}

extension StateReader {
    package func keyBackup(of user: UserID, _ version: UInt64) throws -> KeyBackupRow? {
        try self[keys.keyBackup(user, version)]
    }

    /// Returns the user's backup versions, oldest first.
    func keyBackups(of user: UserID) throws -> [UInt64] {
        var found: [UInt64] = []
        try scan(keys.keyBackups(user)) { key, _ in
            if let version = key.u64() { found.append(version) }
            return true
        }
        return found
    }

    package func newestKeyBackup(
        of user: UserID
    ) throws -> (version: UInt64, row: KeyBackupRow)? {
        var found: (UInt64, KeyBackupRow)?
        try rows(keys.keyBackups(user), reverse: true) { key, row in
            if let version = key.u64() { found = (version, row) }
            return false
        }
        return found
    }

    package func backedUpKey(
        of user: UserID,
        _ version: UInt64,
        _ id: BackedUpKeyID
    ) throws -> BackedUpKeyRow? { try self[keys.backedUpKey(user, version, id)] }

    /// Calls `body` for each key after `last`, ordered by room, until `body` returns false. If
    /// `room` is given, only that room's keys are visited.
    package func backedUpKeys(
        of user: UserID,
        _ version: UInt64,
        in room: RoomID?,
        after last: BackedUpKeyID? = nil,
        _ body: (BackedUpKeyID, BackedUpKeyRow) throws -> Bool
    ) throws {
        let first = last.map { keys.backedUpKey(user, version, $0) }
        try rows(keys.backedUpKeys(user, version, in: room), from: first) { key, row in
            guard let roomID = room ?? key.text(as: RoomID.self),
                let session = key.last(as: ByteString.self)
            else { return false }
            let id = BackedUpKeyID(roomID: roomID, sessionID: session)
            return try id == last || body(id, row)
        }
    }
}
