package import MatrixModel
package import Primitives

extension SetKeyBackup {
    /// The maximum number of backups for one user. Clients normally delete the previous backup.
    package static let countMax = 20

    package var bytesRecorded: Int { authData.count + Command.entryOverheadBytes }
    package var isAllowedOnLowDisk: Bool { authData.isEmpty }

    static func scope(of user: UserID) -> ByteString { "\(user)\u{0}backup" }
    /// The account must not be deactivated while this command is in flight.
    package var scopes: [ByteString] { [ByteString(userID), Self.scope(of: userID)] }

    /// Validates the change. The result is the backup's version.
    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.rows.account(userID)?.isDeactivated == false else {
            return .rejected(.notFound("User not found"))
        }
        let isNew = version == 0
        if isNew {
            guard try decider.rows.keyBackups(of: userID).count < Self.countMax else {
                return .rejected(
                    .limitReached("An account may have at most \(Self.countMax) key backups")
                )
            }
        } else {
            guard let row = try decider.rows.keyBackup(of: userID, version) else {
                return .rejected(.noKeyBackup)
            }
            guard authData.isEmpty || row.algorithm == algorithm else {
                return .rejected(.invalidParam("The algorithm of a key backup cannot be changed"))
            }
        }
        // The version is derived from the time, so that a restore does not reuse a lost version
        // that a client may remember.
        let newest = try decider.rows.newestKeyBackup(of: userID)?.version ?? 0
        let number = isNew ? max(context.logTime.milliseconds, newest + 1) : version
        let fact = KeyBackupSet(
            userID: userID,
            version: number,
            algorithm: algorithm,
            authData: authData
        )
        return .append([.keyBackupSet(fact)], .text("\(number)"))
    }
}

extension MatrixError {
    package static let noKeyBackup = MatrixError.notFound("Key backup version not found")
}

extension KeyBackupSet {
    package var restoreRule: RestoreRule { .undo }

    /// Creates a fact that deletes a backup.
    init(withoutVersion version: UInt64, of userID: UserID) {
        self.init(userID: userID, version: version, algorithm: "", authData: [])
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let key = rows.keys.keyBackup(userID, version)
        guard !authData.isEmpty else {
            rows.delete(key)
            // Versions are never reused, so these rows are never read again.
            return rows.deleteBlind(rows.keys.backedUpKeys(userID, version))
        }
        var row = try rows[key] ?? KeyBackupRow(algorithm: algorithm, authData: authData)
        row.authData = authData
        rows.put(key, row)
    }
}
