import MatrixModel
package import Primitives
import Projections

extension DeliverMessage {
    package var requiredLevel: FeatureLevel { message.requiredLevel }

    package static var storesResult: Bool { false }
    package var isAllowedOnLowDisk: Bool { true }
    package var scopes: [ByteString] { asMessage?.scopes ?? [] }
    package var scopesChanged: [ByteString] { asMessage?.scopesChanged ?? [] }
    private var asMessage: (any PartitionMessage)? { message.payload as? any PartitionMessage }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let accepted = decider.inbox[source]
        let last =
            try accepted?.sequence
            ?? decider.rows.counter(decider.rows.keys.inboxSequence(source))
        // An accepted message may still be in flight and could be lost, so the result waits until
        // its entry is applied.
        guard sequence > last else { return .repeated(.done, after: accepted?.index ?? .zero) }
        guard after.map({ last >= $0 }) ?? true else {
            return .rejected(
                MatrixError(
                    .unknown,
                    "An earlier message from the same partition has not been delivered yet"
                )
            )
        }
        var facts: [Fact] = [
            .outboxReceived(OutboxReceived(source: source.raw, sequence: sequence))
        ]
        switch try asMessage?.receive(in: &decider, context) {
        case .recorded: facts.append(message)
        case .replaced(let others): facts += others
        case .parked: return .parked
        // The fact is not a `PartitionMessage`. This is a bug in the sender, and it must not block
        // later messages.
        case nil: break
        }
        if case .deviceListChanged(let change) = message,
            decider.map.areDistant(source, decider.partition)
        {
            let received = DeviceListReceived(userID: change.userID, sequence: sequence)
            facts.append(.deviceListReceived(received))
        }
        decider.inbox[source] = (sequence, context.nextIndex)
        return .append(facts, .done)
    }
}
