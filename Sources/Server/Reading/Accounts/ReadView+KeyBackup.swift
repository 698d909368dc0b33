package import Homeserver
package import MatrixModel
import Projections

extension ReadView {
    package typealias KeyBackup = (version: UInt64, row: KeyBackupRow)

    /// The newest one where no version is named; nil where there is none.
    package func keyBackup(
        of userID: UserID,
        _ version: UInt64?
    ) throws(MatrixError) -> KeyBackup? {
        try answering {
            let home = home(of: userID)
            guard let version else { return try home.newestKeyBackup(of: userID) }
            return try home.keyBackup(of: userID, version).map { (version, $0) }
        }
    }

    /// Writes keys of a backup as clients uploaded them, those of one room or of all, by room. They may be
    /// tens of thousands: this writes some of those behind `last`, and returns where to go on, if at all.
    package func backedUpKeys(
        of userID: UserID,
        _ version: UInt64,
        in room: RoomID?,
        after last: BackedUpKeyID?,
        _ body: (BackedUpKeyID, _ key: [UInt8]) -> Void
    ) throws(MatrixError) -> BackedUpKeyID? {
        try answering {
            var (count, next) = (0, BackedUpKeyID?.none)
            try home(of: userID).backedUpKeys(of: userID, version, in: room, after: last) {
                if let key = try written($1, $0, userID) { body($0, key) }
                count += 1
                guard count == Self.keysAtOnce else { return true }
                next = $0
                return false
            }
            return next
        }
    }

    /// Read in a few milliseconds.
    private static let keysAtOnce = 250

    package func backedUpKey(
        of userID: UserID,
        _ version: UInt64,
        _ id: BackedUpKeyID
    ) throws(MatrixError) -> [UInt8]? {
        try answering {
            try home(of: userID).backedUpKey(of: userID, version, id)
                .flatMap { try written($0, id, userID) }
        }
    }

    /// So many IDs of keys, for who deletes them.
    package func backedUpKeyIDs(
        of userID: UserID,
        _ version: UInt64,
        in room: RoomID?,
        after last: BackedUpKeyID?,
        limit: Int
    ) throws(MatrixError) -> [BackedUpKeyID] {
        try answering {
            var found: [BackedUpKeyID] = []
            try home(of: userID).backedUpKeys(of: userID, version, in: room, after: last) { id, _ in
                found.append(id)
                return found.count < limit
            }
            return found
        }
    }

    private func written(
        _ row: BackedUpKeyRow,
        _ id: BackedUpKeyID,
        _ userID: UserID
    ) throws -> [UInt8]? {
        guard let data = try opener.open(row.data, for: .backedUpKey(userID, id)) else {
            return nil
        }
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
