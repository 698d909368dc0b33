import MatrixModel
package import Primitives

extension MoveAlias {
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
