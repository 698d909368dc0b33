package import Primitives

extension SendBackdatedEvent {
    package var scopes: [ByteString] { send.scopes }
    package var isAllowedOnLowDisk: Bool { send.isAllowedOnLowDisk }
    package var largestContent: Int { send.largestContent }
    package var account: ByteString? { send.account }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        var context = context
        // A message from the future would outlive the retention period.
        // The delay of a shorter lifetime counts from the timestamp of its event.
        if !send.draft.setsRetention { context.backdatedTo = min(context.now, timestamp) }
        return try send.decide(in: &decider, context)
    }
}
