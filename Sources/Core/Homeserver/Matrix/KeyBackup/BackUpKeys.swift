import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A command that adds keys to a key backup or removes them. An existing key is replaced only by a
/// better one.
package struct BackUpKeys: UserCommand {
    /// One key to store or remove.
    package struct Key: Hashable, Sendable {
        package var id: BackedUpKeyID
        /// The key to store, or nil to remove the key from the backup.
        package var row: BackedUpKeyRow?
        package init(id: BackedUpKeyID, row: BackedUpKeyRow?) {
            self.id = id
            self.row = row
        }
        func encode(into writer: inout ByteWriter) {
            id.encode(into: &writer)
            writer.bool(row != nil)
            row?.encode(into: &writer)
        }
        init(from reader: inout ByteReader) throws(DecodeError) {
            id = try BackedUpKeyID(from: &reader)
            row = try reader.bool() ? BackedUpKeyRow(from: &reader) : nil
        }
    }

    /// The maximum number of keys in one command, chosen so that one iteration of the Raft
    /// scheduler does not noticeably delay other work.
    package static let keysMax = 100

    package var userID: UserID
    package var version: UInt64
    /// The keys, without duplicates.
    package var keys: [Key]
    package init(userID: UserID, version: UInt64, keys: [Key]) {
        self.userID = userID
        self.version = version
        self.keys = keys
    }

    package static var kind: UInt8 { 43 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(version)
        writer.keys(keys)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        version = try reader.varint()
        keys = try reader.backedUpKeys()
    }

    package var bytesRecorded: Int {
        keys.reduce(Command.entryOverheadBytes) { $0 + 256 + ($1.row?.data.count ?? 0) }
    }

    package var scopes: [ByteString] { [SetKeyBackup.scope(of: userID)] }
    /// True if the command only removes keys.
    package var isAllowedOnLowDisk: Bool { keys.allSatisfy { $0.row == nil } }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, secret in
            let count: UInt64
            switch try backup(among: decider.rows) {
            case .success(let backup): count = backup.count
            case .failure(let error): return .rejected(error)
            }
            // Encryption costs more than a lookup, so keys are encrypted only after they are
            // accepted.
            var changed: [Key] = []
            var added: UInt64 = 0
            let countMax = decider.limits.backedUpKeys
            for key in keys {
                let stored = try decider.rows.backedUpKey(of: userID, version, key.id)
                guard let row = key.row else {
                    if stored != nil { changed.append(key) }
                    continue
                }
                guard stored.map({ row.isBetter(than: $0) }) ?? true else { continue }
                if stored == nil {
                    added += 1
                    // A full backup still accepts better keys and removals.
                    guard count + added <= countMax else {
                        return .rejected(
                            .limitReached("A key backup may contain at most \(countMax) keys")
                        )
                    }
                }
                changed.append(key)
            }
            guard !changed.isEmpty else { return .repeated(.done, after: .zero) }
            for (place, key) in changed.enumerated() {
                guard let data = key.row?.data else { continue }
                changed[place].row?.data = decider.encrypt(
                    data,
                    .backedUpKey(userID, key.id),
                    secret
                )
            }
            let fact = KeysBackedUp(userID: userID, version: version, keys: changed)
            return .append([.keysBackedUp(fact)], .done)
        }
    }

    /// Returns the backup to modify. Keys can be added only to the newest backup, but can be
    /// removed from any.
    private func backup(
        among rows: StateReader
    ) throws -> Result<KeyBackupRow, MatrixError> {
        guard let newest = try rows.newestKeyBackup(of: userID) else {
            return .failure(.noKeyBackup)
        }
        if newest.version == version { return .success(newest.row) }
        if isAllowedOnLowDisk {
            return try rows.keyBackup(of: userID, version).map { .success($0) }
                ?? .failure(.noKeyBackup)
        }
        return .failure(
            MatrixError(
                .wrongRoomKeysVersion,
                "Wrong key backup version. Keys can be uploaded only to the current version.",
                status: 403,
                fields: [JSONValue.Member("current_version", .string("\(newest.version)"))]
            )
        )
    }
}

/// A fact that records keys added to, replaced in or removed from a key backup.
package struct KeysBackedUp: FactPayload {
    package static var kind: UInt8 { 55 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var version: UInt64
    package var keys: [BackUpKeys.Key]

    package init(userID: UserID, version: UInt64, keys: [BackUpKeys.Key]) {
        self.userID = userID
        self.version = version
        self.keys = keys
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(version)
        writer.keys(keys)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        version = try reader.varint()
        keys = try reader.backedUpKeys()
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let backupKey = rows.keys.keyBackup(userID, version)
        guard var backup = try rows[backupKey] else { return }
        for key in keys {
            let rowKey = rows.keys.backedUpKey(userID, version, key.id)
            let exists = try rows[rowKey] != nil
            if let row = key.row {
                rows.put(rowKey, row)
                if !exists { backup.count += 1 }
            } else if exists {
                rows.delete(rowKey)
                backup.count -= min(backup.count, 1)
            }
        }
        backup.changes += 1
        rows.put(backupKey, backup)
    }
}

extension ByteWriter {
    fileprivate mutating func keys(_ keys: [BackUpKeys.Key]) {
        varint(keys.count)
        for key in keys { key.encode(into: &self) }
    }
}

extension ByteReader {
    fileprivate mutating func backedUpKeys() throws(DecodeError) -> [BackUpKeys.Key] {
        try list(limit: BackUpKeys.keysMax) { reader throws(DecodeError) in
            try BackUpKeys.Key(from: &reader)
        }
    }
}
