package import Primitives

/// A fact that records that `target` has applied all outbox messages up to sequence number `upTo`.
package struct OutboxAcknowledged: FactPayload {
    package static var kind: UInt8 { 62 }
    package var restoreRule: RestoreRule { .outbox(.skipAcknowledgedAuditEntries(self)) }
    package var target: UInt16
    package var upTo: UInt64

    package init(target: UInt16, upTo: UInt64) {
        self.target = target
        self.upTo = upTo
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(target)
        writer.varint(upTo)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        target = try reader.u16()
        upTo = try reader.varint()
    }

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
