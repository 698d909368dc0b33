package import MatrixModel
package import Primitives

/// A fact that stores a user's encrypted profile.
package struct ProfileSet: FactPayload {
    package static var kind: UInt8 { 36 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var ciphertext: [UInt8]

    package init(userID: UserID, ciphertext: [UInt8]) {
        self.userID = userID
        self.ciphertext = ciphertext
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        ciphertext = Array(try reader.blob())
    }

    package var encryptedItems: [[UInt8]] { [ciphertext] }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(
            rows.keys.profile(userID),
            EncryptedRow(index: position.index, ciphertext: ciphertext)
        )
        rows.notify(.profile(userID: userID))
    }
}
