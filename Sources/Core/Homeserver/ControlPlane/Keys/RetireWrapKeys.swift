package import Primitives

extension RetireWrapKeys {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["keys restated"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let retired = try decider.rows.keyErasure().retired
        guard retired.removedNodes < fact.removedNodes || retired.epoch < fact.epoch else {
            return .repeated(.done, after: .zero)
        }
        return .append([.wrapKeysRetired(fact)], .done)
    }
}
