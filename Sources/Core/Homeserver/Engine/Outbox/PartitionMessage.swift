package import Primitives

/// A fact that one partition sends to another.
///
/// The message stays in the sender's outbox, numbered and in order, until the receiver has recorded
/// its effect.
package protocol PartitionMessage: FactPayload {
    /// The scopes that the message reads, as in `CommandPayload.scopes`.
    var scopes: [ByteString] { get }
    var scopesChanged: [ByteString] { get }
    /// What happens if the recovery of a region loses the entry that received the message.
    var recoveryRule: RecoveryRule { get }

    /// Decides the effect of the message. This runs on the leader of the receiving partition.
    func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition
}

/// The replacement for a message whose effect was lost after its sender had deleted it.
package enum RecoveryRule: Sendable {
    /// `ReconciliationPlan` derives the effect again from the surviving rows.
    case reconciled
    /// The receiver requests a new message, which it accepts even while it is closed.
    case requestedAgain
    /// The effect is lost like any other write. Its absence must give back no access.
    case lost
    /// The receiver is never restarted.
    case receiverSurvives
}

/// The outcome of receiving a message. A message cannot be rejected, because the sender has already
/// committed it.
package enum MessageDisposition: Sendable {
    /// The message is appended unchanged and applied.
    case recorded
    /// These facts are appended instead of the message. The list is empty if the message no longer
    /// has any effect.
    case replaced([Fact])
    /// A required key is not on this node yet, and the message will be delivered again.
    case parked
}

extension PartitionMessage {
    package var scopesChanged: [ByteString] { [] }

    /// Returns the fact that adds this message to the outbox for `target`.
    func queued(for target: PartitionID) -> Fact {
        var writer = ByteWriter(reserving: 256)
        encodeWithHeader(into: &writer)
        return .outboxQueued(OutboxQueued(target: target.raw, message: writer.bytes))
    }
}
