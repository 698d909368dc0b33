package import MatrixModel
package import Primitives

/// A fact that replaces a user's OpenID tokens. An empty list deletes the row.
package struct OpenIDTokensSet: FactPayload {
    package static var kind: UInt8 { 43 }
    package var restoreRule: RestoreRule { .sessions(.revokeOpenIDTokens(userID)) }
    package var userID: UserID
    /// The tokens, most recent last.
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

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.openIDTokens(userID)
        if tokens.isEmpty {
            rows.delete(key)
        } else {
            rows.put(key, ExpiringNamesRow(tokens))
        }
    }
}
