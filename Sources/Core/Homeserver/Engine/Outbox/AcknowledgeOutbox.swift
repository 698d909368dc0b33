package import Primitives

extension AcknowledgeOutbox {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }
    package var mayWait: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.outboxAcknowledged(OutboxAcknowledged(target: target.raw, upTo: upTo))], .done)
    }
}
