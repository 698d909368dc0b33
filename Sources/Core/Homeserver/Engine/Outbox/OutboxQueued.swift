package import Primitives
import Projections

extension OutboxQueued {
    package var restoreRule: RestoreRule { .outbox(.deliverAuditEntry(self)) }

    package var requiredLevel: FeatureLevel {
        var reader = ByteReader(message)
        return (try? Fact(from: &reader))?.requiredLevel ?? .lowest
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        let target = PartitionID(self.target)
        let lastAssigned = try rows[rows.keys.outboxNext(target)]?.value ?? 0
        let sequence = max(lastAssigned, try rows.loadOutboxFloor()) + 1
        rows.put(rows.keys.outboxNext(target), Counter(sequence))
        rows.put(rows.keys.outboxRow(target, sequence), BareRow(message))
        rows.notify(.outbox(target: target, sequence: sequence, message: message))
    }
}
