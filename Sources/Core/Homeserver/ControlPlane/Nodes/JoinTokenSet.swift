package import Primitives

/// A join token was made, used, or is no more.
package struct JoinTokenSet: FactPayload {
    package static var kind: UInt8 { 91 }
    package static var retention: Retention { .passing }
    /// Of the node that it is for.
    package var name: String
    /// Nil forgets it.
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        if let token {
            rows.put(rows.keys.joinToken(name), JoinTokenRow(token: token))
        } else {
            rows.delete(rows.keys.joinToken(name))
        }
    }
}
