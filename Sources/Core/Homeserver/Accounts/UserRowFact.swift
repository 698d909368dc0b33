package import MatrixModel
package import Primitives
package import Projections

/// A fact that consists of a user ID and one row for that user. The protocol supplies its encoding.
package protocol UserRowFact: FactPayload {
    associatedtype Value: Row

    var userID: UserID { get }
    var row: Value { get }

    init(userID: UserID, row: Value)
}

extension UserRowFact {
    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        row.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let userID: UserID = try reader.string()
        self.init(userID: userID, row: try Value(from: &reader))
    }
}
