package import MatrixModel
package import Primitives
import Projections

/// Begins a backup of message keys, changes what clients know of one, or gives one up.
package struct SetKeyBackup: CommandPayload {
    /// Those that are there: clients delete the one before.
    package static let countMax = 20

    package var userID: UserID
    /// 0: a new one.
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

    package var bytesRecorded: Int { authData.count + Command.bytesAround }
    package var relieves: Bool { authData.isEmpty }

    static func scope(of user: UserID) -> ByteString { "\(user)\u{0}backup" }
    /// The account must not end meanwhile.
    package var scopes: [ByteString] { [ByteString(userID), Self.scope(of: userID)] }

    /// Answers with the version.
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
        // After a restore no number comes again, which a client may remember from what is lost.
        let newest = try decider.rows.newestKeyBackup(of: userID)?.version ?? 0
        let number = isNew ? max(context.recordTime.milliseconds, newest + 1) : version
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

/// A backup of message keys began, is described anew, or is gone.
package struct KeyBackupSet: FactPayload {
    package static var kind: UInt8 { 54 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var version: UInt64
    package var algorithm: ByteString
    /// Empty: it was deleted.
    package var authData: [UInt8]

    package init(userID: UserID, version: UInt64, algorithm: ByteString, authData: [UInt8]) {
        self.userID = userID
        self.version = version
        self.algorithm = algorithm
        self.authData = authData
    }

    /// It is deleted.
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let key = rows.keys.keyBackup(userID, version)
        guard !authData.isEmpty else {
            rows.delete(key)
            // No version comes twice, so nobody reads them again.
            return rows.deleteUnread(rows.keys.backedUpKeys(userID, version))
        }
        var row = try rows[key] ?? KeyBackupRow(algorithm: algorithm, authData: authData)
        row.authData = authData
        rows.put(key, row)
    }
}
