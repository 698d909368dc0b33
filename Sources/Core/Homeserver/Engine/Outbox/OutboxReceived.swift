import Primitives
import Projections

extension OutboxReceived {
    package var restoreRule: RestoreRule { .outbox(.skipReceivedAuditEntries(self)) }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(rows.keys.inboxSequence(PartitionID(source)), Counter(sequence))
    }
}
