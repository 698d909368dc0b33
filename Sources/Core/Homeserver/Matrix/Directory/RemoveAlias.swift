package import MatrixModel
package import Primitives

/// A command that removes an alias, whether confirmed or only reserved.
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
    package var isAllowedOnLowDisk: Bool { true }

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
