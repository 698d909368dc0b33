package import Primitives

extension FenceDeletions {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        decider.deletionFence = context.nextIndex
        return .append([], .done)
    }
}

extension Decider {
    /// Returns the decision for a deletion that must read the legal holds again, or nil if the
    /// deletion may proceed.
    mutating func fenceDecision(checkedAt: LogIndex?, _ context: DecisionContext) -> Decision? {
        guard let checkedAt else { return nil }
        // A new leader must assume that any earlier entry is a fence.
        let fence = deletionFence ?? context.nextIndex.previous
        deletionFence = fence
        guard checkedAt < fence else { return nil }
        // The next attempt can succeed only after the fence is applied.
        return context.visible < fence ? .wait(until: fence) : .rejected(.changedMeanwhile)
    }
}
