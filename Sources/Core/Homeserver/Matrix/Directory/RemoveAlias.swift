package import MatrixModel
package import Primitives

/// Frees an alias, also one that is only reserved.
package struct RemoveAlias: CommandPayload {
    package var alias: RoomAlias
    package init(alias: RoomAlias) { self.alias = alias }

    package static var kind: UInt8 { 41 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(alias)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        alias = try reader.string()
    }

    package var scopes: [ByteString] { [ByteString(alias)] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.rows.alias(alias) != nil else {
            return .rejected(.notFound("Room alias not found"))
        }
        return .append([.aliasRemoved(AliasRemoved(alias: alias))], .done)
    }
}
