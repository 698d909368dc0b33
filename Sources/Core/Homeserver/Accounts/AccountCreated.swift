package import MatrixModel
package import Primitives

/// A fact that creates an account. The credentials are encrypted with the user key.
package struct AccountCreated: FactPayload {
    package static var kind: UInt8 { 30 }
    package var restoreRule: RestoreRule { .undoAccount(self) }
    package var userID: UserID
    package var keyID: UInt64
    package var createdAt: WallTime
    package var isAdministrator: Bool
    package var kind: AccountKind
    package var encryptedCredentials: [UInt8]

    package init(
        userID: UserID,
        keyID: UInt64,
        createdAt: WallTime,
        isAdministrator: Bool,
        kind: AccountKind = .other,
        encryptedCredentials: [UInt8]
    ) {
        self.userID = userID
        self.keyID = keyID
        self.createdAt = createdAt
        self.isAdministrator = isAdministrator
        self.kind = kind
        self.encryptedCredentials = encryptedCredentials
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(keyID)
        writer.varint(createdAt)
        writer.u8(isAdministrator ? 1 : 0, with: kind)
        writer.blob(encryptedCredentials)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keyID = try reader.varint()
        createdAt = try reader.wallTime()
        (isAdministrator, kind) = try reader.boolWithKind()
        encryptedCredentials = Array(try reader.blob())
    }

    package var encryptedItems: [[UInt8]] { [encryptedCredentials] }

    /// The row of the new account.
    var row: AccountRow {
        AccountRow(
            keyID: keyID,
            createdAt: createdAt,
            isAdministrator: isAdministrator,
            kind: kind,
            isDeactivated: false,
            encryptedCredentials: encryptedCredentials
        )
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(rows.keys.account(userID), row)
        rows.notify(.profile(userID: userID))
        if isAdministrator { rows.notify(.initialOwner(userID: userID)) }
        try rows.useKey(keyID)
        let reserved = rows.keys.inviteeKey(userID)
        if try rows[reserved] != nil { rows.delete(reserved) }
    }
}
