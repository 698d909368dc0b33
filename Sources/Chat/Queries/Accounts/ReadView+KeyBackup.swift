package import Homeserver
package import MatrixModel
import Projections

/// Reads key backup versions and the room keys that they contain.
extension ReadView {
    package typealias KeyBackup = (version: UInt64, row: KeyBackupRow)

    /// Returns a key backup version, or nil if it does not exist. A nil `version` selects the
    /// newest.
    package func keyBackup(
        of userID: UserID,
        _ version: UInt64?
    ) throws(MatrixError) -> KeyBackup? {
        try mappingErrors {
            let home = home(of: userID)
            guard let version else { return try home.newestKeyBackup(of: userID) }
            return try home.keyBackup(of: userID, version).map { (version, $0) }
        }
    }

    /// Passes the next batch of backed-up keys after `last` to `body`, ordered by room and in the
    /// form in which clients uploaded them. A backup can contain millions of keys.
    ///
    /// - Parameter room: The room whose keys to read, or nil for all rooms.
    /// - Parameter isMeasuring: Whether only the length of each key matters. Its `session_data` is
    ///   then not decrypted, and consists of zeros.
    /// - Returns: The value of `last` for the next batch, or nil at the end.
    package func backedUpKeys(
        of userID: UserID,
        _ version: UInt64,
        in room: RoomID?,
        after last: BackedUpKeyID?,
        isMeasuring: Bool = false,
        _ body: (BackedUpKeyID, _ key: [UInt8]) -> Void
    ) throws(MatrixError) -> BackedUpKeyID? {
        try mappingErrors {
            var (count, next) = (0, BackedUpKeyID?.none)
            try home(of: userID).backedUpKeys(of: userID, version, in: room, after: last) {
                if let key = try encodedKey($1, $0, userID, isMeasuring: isMeasuring) {
                    body($0, key)
                }
                count += 1
                guard count == Self.keysPerBatch else { return true }
                next = $0
                return false
            }
            return next
        }
    }

    /// A batch of this size takes a few milliseconds to read.
    private static let keysPerBatch = 250

    package func backedUpKey(
        of userID: UserID,
        _ version: UInt64,
        _ id: BackedUpKeyID
    ) throws(MatrixError) -> [UInt8]? {
        try mappingErrors {
            try home(of: userID).backedUpKey(of: userID, version, id)
                .flatMap { try encodedKey($0, id, userID) }
        }
    }

    /// Returns up to `limit` IDs of backed-up keys, so that the caller can delete them.
    package func backedUpKeyIDs(
        of userID: UserID,
        _ version: UInt64,
        in room: RoomID?,
        after last: BackedUpKeyID?,
        limit: Int
    ) throws(MatrixError) -> [BackedUpKeyID] {
        try mappingErrors {
            var found: [BackedUpKeyID] = []
            try home(of: userID).backedUpKeys(of: userID, version, in: room, after: last) { id, _ in
                found.append(id)
                return found.count < limit
            }
            return found
        }
    }

    private func encodedKey(
        _ row: BackedUpKeyRow,
        _ id: BackedUpKeyID,
        _ userID: UserID,
        isMeasuring: Bool = false
    ) throws -> [UInt8]? {
        let data =
            try isMeasuring
            ? decryptor.plaintextCount(of: row.data).map { [UInt8](repeating: 0, count: $0) }
            : decryptor.decrypt(row.data, for: .backedUpKey(userID, id))
        guard let data else { return nil }
        var writer = JSONWriter(reserving: data.count + 96)
        writer.object { writer in
            writer.member("first_message_index", Int64(clamping: row.firstMessageIndex))
            writer.member("forwarded_count", Int64(clamping: row.forwardedCount))
            writer.member("is_verified", row.isVerified)
            writer.member("session_data", raw: data)
        }
        return writer.finish()
    }
}
