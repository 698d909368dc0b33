package import MatrixModel
package import Primitives

/// A fact that stores a new, encrypted password hash.
package struct CredentialsChanged: FactPayload {
    package static var kind: UInt8 { 31 }
    package var restoreRule: RestoreRule { .keepLatest(.password(userID)) }
    package static var version: UInt8 { 2 }
    package var userID: UserID
    package var encryptedCredentials: [UInt8]
    /// The version of the password. Rehashing the same password does not change it.
    package var passwordVersion: UInt64

    package init(userID: UserID, encryptedCredentials: [UInt8], passwordVersion: UInt64) {
        self.userID = userID
        self.encryptedCredentials = encryptedCredentials
        self.passwordVersion = passwordVersion
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(encryptedCredentials)
        writer.varint(passwordVersion)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        encryptedCredentials = Array(try reader.blob())
        passwordVersion = try reader.varint()
    }

    package var encryptedItems: [[UInt8]] { [encryptedCredentials] }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        // The spent credentials were bound to an earlier version, so they are invalid anyway.
        if let account = try rows[rows.keys.account(userID)],
            account.passwordVersion < passwordVersion
        {
            rows.delete(rows.keys.spentCodes(userID))
        }
        try rows.change(rows.keys.account(userID)) {
            $0.encryptedCredentials = encryptedCredentials
            $0.passwordVersion = max($0.passwordVersion, passwordVersion)
        }
    }
}
