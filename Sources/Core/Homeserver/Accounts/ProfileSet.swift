package import MatrixModel
package import Primitives

/// Display name and avatar, sealed.
package struct ProfileSet: FactPayload {
    package static var kind: UInt8 { 36 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var sealed: [UInt8]

    package init(userID: UserID, sealed: [UInt8]) {
        self.userID = userID
        self.sealed = sealed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(sealed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        sealed = Array(try reader.blob())
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        rows.put(rows.keys.profile(userID), SealedRow(index: place.index, sealed: sealed))
    }
}
