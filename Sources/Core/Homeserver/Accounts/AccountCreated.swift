package import Primitives

extension AccountCreated {
    package var restoreRule: RestoreRule { .undoAccount(self) }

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
