package import MatrixModel
package import Primitives

/// The authorization codes that a user's devices have logged in by, and that would still hold.
package struct CodesSpent: FactPayload {
    package static var kind: UInt8 { 67 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    /// The latest last.
    package var codes: [ExpiringName]

    package init(userID: UserID, codes: [ExpiringName]) {
        self.userID = userID
        self.codes = codes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.names(codes)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        codes = try reader.names()
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.spentCodes(userID), ExpiringNamesRow(codes))
    }
}
