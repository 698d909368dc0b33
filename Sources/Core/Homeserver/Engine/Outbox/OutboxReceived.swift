package import Primitives
import Projections

/// A fact that records that this entry contains the message with this sequence number from the
/// outbox of `source`.
package struct OutboxReceived: FactPayload {
    package static var kind: UInt8 { 61 }
    package var restoreRule: RestoreRule { .outbox(.skipReceivedAuditEntries(self)) }
    package var source: UInt16
    package var sequence: UInt64

    package init(source: UInt16, sequence: UInt64) {
        self.source = source
        self.sequence = sequence
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(source)
        writer.varint(sequence)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        source = try reader.u16()
        sequence = try reader.varint()
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(rows.keys.inboxSequence(PartitionID(source)), Counter(sequence))
    }
}
