import MatrixModel
package import Primitives
import Projections

extension BackUpKeys {
    /// The maximum number of keys in one command, chosen so that one iteration of the Raft
    /// scheduler does not noticeably delay other work.
    package static let keysMax = 100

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

extension KeysBackedUp {
    package var restoreRule: RestoreRule { .undo }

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
