package import MatrixModel
package import Primitives

/// The OpenID tokens that a user has from here on; none forgets the user's row.
package struct OpenIDTokensSet: FactPayload {
    package static var kind: UInt8 { 43 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    /// The newest last.
    package var tokens: [ExpiringName]

    package init(userID: UserID, tokens: [ExpiringName]) {
        self.userID = userID
        self.tokens = tokens
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.names(tokens)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokens = try reader.names()
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        let key = rows.keys.openIDTokens(userID)
        if tokens.isEmpty {
            rows.delete(key)
        } else {
            rows.put(key, ExpiringNamesRow(tokens))
        }
    }
}
