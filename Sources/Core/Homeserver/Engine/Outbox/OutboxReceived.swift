package import Primitives
import Projections

/// The message with this number from `source` is in this entry.
package struct OutboxReceived: FactPayload {
    package static var kind: UInt8 { 61 }
    package static var retention: Retention { .kept }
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        rows.put(rows.keys.inboxSequence(PartitionID(source)), Counter(sequence))
    }
}
