package import Primitives

extension DestroyKeys {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let decision = decider.fenceDecision(checkedAt: checkedAt, context) { return decision }
        return .append([.keysDestroyed(KeysDestroyed(keyIDs: keyIDs))], .done)
    }
}
