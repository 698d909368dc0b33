package import MatrixModel
package import Primitives

/// No more logins. `erased`: the user's key is being destroyed.
package struct AccountDeactivated: FactPayload {
    package static var kind: UInt8 { 32 }
    package static var retention: Retention { .kept }
    package var userID: UserID
    package var erased: Bool

    package init(userID: UserID, erased: Bool) {
        self.userID = userID
        self.erased = erased
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.bool(erased)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        erased = try reader.bool()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        guard var row = try rows[rows.keys.account(userID)] else { return }
        row.isDeactivated = true
        row.sealedCredentials = []
        rows.put(rows.keys.account(userID), row)
        rows.delete(rows.keys.profile(userID))
        rows.delete(rows.keys.spentCodes(userID))
        rows.delete(rows.keys.deskLogins(userID))
        rows.delete(rows.keys.factors(userID))
        rows.note(.deactivated(userID: userID))
    }
}
