package import MatrixModel
package import Primitives

/// A fact that replaces the list of a user's used but unexpired authorization codes and other
/// single-use credentials (see `SpendOnce`), which prevents their reuse.
package struct CodesSpent: FactPayload {
    package static var kind: UInt8 { 67 }
    package var restoreRule: RestoreRule { .keepLatest(.spentCodes(userID)) }
    package var userID: UserID
    /// The codes, most recent last.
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

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.spentCodes(userID), ExpiringNamesRow(codes))
    }
}
