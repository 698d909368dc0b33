package import Primitives

/// A fact that records that a join token was created, used or deleted.
package struct JoinTokenSet: FactPayload {
    package static var kind: UInt8 { 91 }
    package var restoreRule: RestoreRule { .revokeJoinToken(self) }
    /// The name of the node that the token is for.
    package var name: String
    /// The token, or nil to delete it.
    package var token: JoinToken?

    package init(name: String, token: JoinToken?) {
        self.name = name
        self.token = token
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.u8(token == nil ? 0 : 1)
        token?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        token = try reader.u8() == 0 ? nil : try JoinToken(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let token {
            rows.put(rows.keys.joinToken(name), JoinTokenRow(token: token))
        } else {
            rows.delete(rows.keys.joinToken(name))
        }
    }
}
