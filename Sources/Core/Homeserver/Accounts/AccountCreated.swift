package import MatrixModel
package import Primitives

/// An account began. Credentials are sealed under the user's key.
package struct AccountCreated: FactPayload {
    package static var kind: UInt8 { 30 }
    package static var retention: Retention { .kept }
    package var userID: UserID
    package var keyID: UInt64
    package var createdAt: WallTime
    package var isAdministrator: Bool
    package var sealedCredentials: [UInt8]

    package init(
        userID: UserID,
        keyID: UInt64,
        createdAt: WallTime,
        isAdministrator: Bool,
        sealedCredentials: [UInt8]
    ) {
        self.userID = userID
        self.keyID = keyID
        self.createdAt = createdAt
        self.isAdministrator = isAdministrator
        self.sealedCredentials = sealedCredentials
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(keyID)
        writer.varint(createdAt)
        writer.bool(isAdministrator)
        writer.blob(sealedCredentials)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keyID = try reader.varint()
        createdAt = try reader.wallTime()
        isAdministrator = try reader.bool()
        sealedCredentials = Array(try reader.blob())
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let row = AccountRow(
            keyID: keyID,
            createdAt: createdAt,
            isAdministrator: isAdministrator,
            isDeactivated: false,
            sealedCredentials: sealedCredentials
        )
        rows.put(rows.keys.account(userID), row)
        if isAdministrator { rows.note(.founder(userID: userID)) }
        try rows.useKey(keyID)
    }
}
