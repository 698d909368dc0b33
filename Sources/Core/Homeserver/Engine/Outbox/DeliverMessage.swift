import MatrixModel
package import Primitives
import Projections

/// A message of another partition's outbox: in order, each once. Numbers may have gaps: where this
/// partition lost what it had acknowledged, or the source what it had queued, and the loss was
/// accepted, the two go on from the next message there is.
package struct DeliverMessage: CommandPayload {
    package var source: PartitionID
    package var sequence: UInt64
    /// The number of the message handed over before it, nil when everything before it was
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

    package static var isRemembered: Bool { false }
    package var relieves: Bool { true }
    package var scopes: [ByteString] { asMessage?.scopes ?? [] }
    package var scopesChanged: [ByteString] { asMessage?.scopesChanged ?? [] }
    private var asMessage: (any PartitionMessage)? { message.payload as? any PartitionMessage }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let taken = decider.inbox[source]
        let last =
            try taken?.sequence
            ?? decider.rows.counter(decider.rows.keys.inboxSequence(source))
        // Taken is not recorded: the entry may be under way, and may be lost yet.
        guard sequence > last else { return .repeated(.done, after: taken?.index ?? .zero) }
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
        // Not a message: a bug of the sender, which must not block the rest.
        case nil: break
        }
        decider.inbox[source] = (sequence, context.nextIndex)
        return .append(facts, .done)
    }
}
