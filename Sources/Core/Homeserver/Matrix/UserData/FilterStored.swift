package import MatrixModel
package import Primitives

/// A fact that stores an encrypted sync filter.
package struct FilterStored: FactPayload {
    package static var kind: UInt8 { 38 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var filterID: String
    package var sealed: [UInt8]

    package init(userID: UserID, filterID: String, sealed: [UInt8]) {
        self.userID = userID
        self.filterID = filterID
        self.sealed = sealed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(filterID)
        writer.blob(sealed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        filterID = try reader.string()
        sealed = Array(try reader.blob())
    }

    package var encryptedItems: [[UInt8]] { [sealed] }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        rows.put(
            rows.keys.filter(userID, filterID),
            EncryptedRow(index: place.index, ciphertext: sealed)
        )
    }
}
