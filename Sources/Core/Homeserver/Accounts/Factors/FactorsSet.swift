package import Encryption
import Keyspace
package import MatrixModel
package import Primitives
import Projections

/// What an account is opened by from here on (`Factors`), sealed under its user's key.
package struct FactorsSet: FactPayload {
    package static var kind: UInt8 { 68 }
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        // After a restore its account may not be there.
        guard try rows[rows.keys.account(userID)] != nil else { return }
        rows.put(rows.keys.factors(userID), SealedRow(index: place.index, sealed: sealed))
    }
}

extension ItemBinding {
    package static func factors(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .credential, name: "factors")
    }
}

extension StateKeys {
    func factors(_ user: UserID) -> RowKey<SealedRow> { RowKey(key(.factors).last(user)) }
}

extension StateReader {
    package func sealedFactors(of user: UserID) throws -> [UInt8]? {
        try self[keys.factors(user)]?.sealed
    }
}
