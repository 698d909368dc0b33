import MatrixModel
package import Primitives

extension RemoveAlias {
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
