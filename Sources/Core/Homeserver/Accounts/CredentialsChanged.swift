package import MatrixModel
package import Primitives

/// A new password hash, sealed.
package struct CredentialsChanged: FactPayload {
    package static var kind: UInt8 { 31 }
    package static var version: UInt8 { 2 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var sealedCredentials: [UInt8]
    /// The version of the password. Rehashing the same password does not change it.
    package var passwordVersion: UInt64

    package init(userID: UserID, sealedCredentials: [UInt8], passwordVersion: UInt64) {
        self.userID = userID
        self.sealedCredentials = sealedCredentials
        self.passwordVersion = passwordVersion
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(sealedCredentials)
        writer.varint(passwordVersion)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        sealedCredentials = Array(try reader.blob())
        passwordVersion = try reader.varint()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        try rows.change(rows.keys.account(userID)) {
            $0.sealedCredentials = sealedCredentials
            $0.passwordVersion = max($0.passwordVersion, passwordVersion)
        }
    }
}
