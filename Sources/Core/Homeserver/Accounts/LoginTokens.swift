package import MatrixModel
package import Primitives
package import Projections

/// A fact that stores the MAC of a short-lived login token.
package struct LoginTokenIssued: FactPayload {
    package static var kind: UInt8 { 41 }
    package var restoreRule: RestoreRule { .undo }
    package static var version: UInt8 { 2 }
    package var userID: UserID
    package var tokenMAC: [UInt8]
    package var expiresAt: WallTime
    /// The user's password version when the token was issued.
    package var passwordVersion: UInt64

    package init(userID: UserID, tokenMAC: [UInt8], expiresAt: WallTime, passwordVersion: UInt64) {
        self.userID = userID
        self.tokenMAC = tokenMAC
        self.expiresAt = expiresAt
        self.passwordVersion = passwordVersion
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
        writer.varint(expiresAt)
        writer.varint(passwordVersion)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
        expiresAt = try reader.wallTime()
        passwordVersion = try reader.varint()
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(
            rows.keys.loginToken(tokenMAC),
            LoginTokenRow(
                userID: userID,
                expiresAt: expiresAt,
                passwordVersion: passwordVersion
            )
        )
    }
}

/// A fact that records that a login token was used.
package struct LoginTokenSpent: FactPayload {
    package static var kind: UInt8 { 42 }
    package var restoreRule: RestoreRule { .keepLatest(.loginToken(hexadecimal(tokenMAC))) }
    package var userID: UserID
    package var tokenMAC: [UInt8]

    package init(userID: UserID, tokenMAC: [UInt8]) {
        self.userID = userID
        self.tokenMAC = tokenMAC
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.delete(rows.keys.loginToken(tokenMAC))
    }
}

/// A stored login token (`m.login.token`). It can be used once, before it expires, and only while
/// the user's password version is unchanged.
package struct LoginTokenRow: Row {
    package var userID: UserID
    package var expiresAt: WallTime
    package var passwordVersion: UInt64
    package init(userID: UserID, expiresAt: WallTime, passwordVersion: UInt64) {
        self.userID = userID
        self.expiresAt = expiresAt
        self.passwordVersion = passwordVersion
    }
    package static var version: UInt8 { 2 }
    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(expiresAt)
        writer.varint(passwordVersion)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        expiresAt = try reader.wallTime()
        passwordVersion = try reader.varint()
    }
}

extension StateKeys {
    package func loginToken(_ mac: [UInt8]) -> RowKey<LoginTokenRow> {
        RowKey(key(.loginToken).raw(mac))
    }
}

extension StateReader {
    package func loginToken(_ mac: [UInt8]) throws -> LoginTokenRow? {
        try self[keys.loginToken(mac)]
    }
}
