import MatrixModel
package import Primitives
import Projections

/// A command that delivers a message from another partition's outbox, in order and exactly once.
///
/// Sequence numbers can have gaps. If this partition lost acknowledged messages, or the source lost
/// queued messages, and the loss was accepted, delivery resumes with the next available message.
package struct DeliverMessage: CommandPayload {
    package var source: PartitionID
    package var sequence: UInt64
    /// The sequence number of the previously sent message, or nil if all earlier messages were
    /// acknowledged.
    package var after: UInt64?
    package var message: Fact
    package init(source: PartitionID, sequence: UInt64, after: UInt64?, message: Fact) {
        self.source = source
        self.sequence = sequence
        self.after = after
        self.message = message
    }

    package static var kind: UInt8 { 60 }
    package var requiredLevel: FeatureLevel { message.requiredLevel }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(source.raw)
        writer.varint(sequence)
        writer.bool(after != nil)
        if let after { writer.varint(after) }
        message.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        source = PartitionID(try reader.u16())
        sequence = try reader.varint()
        after = try reader.bool() ? try reader.varint() : nil
        message = try Fact(from: &reader)
    }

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
