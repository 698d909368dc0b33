package import Primitives

/// A fact that one partition tells another. It waits in the outbox of the one, numbered and in
/// order, until the other has recorded what comes of it (architecture 2.3).
package protocol PartitionMessage: FactPayload {
    /// As of a command (`CommandPayload.scopes`).
    var scopes: [ByteString] { get }
    var scopesChanged: [ByteString] { get }

    /// Decides on the receiving leader what the message leads to there.
    func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception
}

/// What becomes of a message. It cannot be refused: the sender has moved on.
package enum Reception: Sendable {
    /// The message is recorded as it is, and folded.
    case recorded
    /// These facts are recorded in its place; none where it has no effect any more.
    case replaced([Fact])
    /// A key that it needs is not here yet: it comes again.
    case parked
}

extension PartitionMessage {
    package var scopesChanged: [ByteString] { [] }

    /// The fact that puts this message into the outbox for `target`.
    func queued(for target: PartitionID) -> Fact {
        var writer = ByteWriter(reserving: 256)
        encodeWhole(into: &writer)
        return .outboxQueued(OutboxQueued(target: target.raw, message: writer.bytes))
    }
}
