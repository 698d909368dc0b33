package import MatrixModel
package import Primitives
import Projections

/// A command that creates a key backup, updates its `auth_data` or deletes it.
package struct SetKeyBackup: UserCommand {
    /// The maximum number of backups for one user. Clients normally delete the previous backup.
    package static let countMax = 20

    package var userID: UserID
    /// The version to modify, or 0 to create a backup.
    package var version: UInt64
    package var algorithm: ByteString
    /// A JSON object; empty to delete the backup with all its keys.
    package var authData: [UInt8]
    package init(userID: UserID, version: UInt64, algorithm: ByteString, authData: [UInt8]) {
        self.userID = userID
        self.version = version
        self.algorithm = algorithm
        self.authData = authData
    }

    package static var kind: UInt8 { 42 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(version)
        writer.string(algorithm)
        writer.blob(authData)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        version = try reader.varint()
        algorithm = try reader.string()
        authData = Array(try reader.blob())
    }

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

/// A fact that records that a key backup was created, updated or deleted.
package struct KeyBackupSet: FactPayload {
    package static var kind: UInt8 { 54 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var version: UInt64
    package var algorithm: ByteString
    /// The backup's `auth_data`, or empty if the backup was deleted.
    package var authData: [UInt8]

    package init(userID: UserID, version: UInt64, algorithm: ByteString, authData: [UInt8]) {
        self.userID = userID
        self.version = version
        self.algorithm = algorithm
        self.authData = authData
    }

    /// Creates a fact that deletes a backup.
    init(withoutVersion version: UInt64, of userID: UserID) {
        self.init(userID: userID, version: version, algorithm: "", authData: [])
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(version)
        writer.string(algorithm)
        writer.blob(authData)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        version = try reader.varint()
        algorithm = try reader.string()
        authData = Array(try reader.blob())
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
