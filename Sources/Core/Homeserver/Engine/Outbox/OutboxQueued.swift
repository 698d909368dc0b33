package import Primitives
import Projections

/// A fact that adds a message to the outbox. The message is an encoded fact for the target
/// partition to apply.
package struct OutboxQueued: FactPayload {
    package static var kind: UInt8 { 60 }
    package var restoreRule: RestoreRule { .outbox(.deliverAuditEntry(self)) }
    package var target: UInt16
    package var message: [UInt8]

    package init(target: UInt16, message: [UInt8]) {
        self.target = target
        self.message = message
    }

    package var requiredLevel: FeatureLevel {
        var reader = ByteReader(message)
        return (try? Fact(from: &reader))?.requiredLevel ?? .lowest
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(target)
        writer.blob(message)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        target = try reader.u16()
        message = Array(try reader.blob())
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
