package import MatrixModel
package import Primitives

/// A command that atomically points an alias at the room that replaces its current room, so that no
/// other user can take the alias in between.
package struct MoveAlias: CommandPayload {
    package var alias: RoomAlias
    package var from: RoomID
    package var to: RoomID
    package init(alias: RoomAlias, from: RoomID, to: RoomID) {
        self.alias = alias
        self.from = from
        self.to = to
    }

    package static var kind: UInt8 { 49 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(alias)
        writer.string(from)
        writer.string(to)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        alias = try reader.string()
        from = try reader.string()
        to = try reader.string()
    }

    package var scopes: [ByteString] { [ByteString(alias)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let known = try decider.rows.alias(alias), known.isConfirmed,
            known.roomID == from || known.roomID == to
        else { return .rejected(.notFound("The room alias does not point to this room")) }
        let fact = AliasConfirmed(alias: alias, roomID: to, creator: known.creator)
        return .append([.aliasConfirmed(fact)], .done)
    }
}
