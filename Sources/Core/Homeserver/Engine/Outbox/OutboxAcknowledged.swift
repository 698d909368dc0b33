import Primitives

extension OutboxAcknowledged {
    package var restoreRule: RestoreRule { .outbox(.skipAcknowledgedAuditEntries(self)) }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        let target = PartitionID(self.target)
        rows.deleteBlind(
            from: rows.keys.outboxRow(target, 0),
            to: rows.keys.outboxRow(target, upTo + 1)
        )
    }
}
