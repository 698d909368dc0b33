package import Primitives
import Projections

/// A message for another partition: the encoded fact it shall fold.
package struct OutboxQueued: FactPayload {
    package static var kind: UInt8 { 60 }
    package static var retention: Retention { .kept }
    package var target: UInt16
    package var message: [UInt8]

    package init(target: UInt16, message: [UInt8]) {
        self.target = target
        self.message = message
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(target)
        writer.blob(message)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        target = try reader.u16()
        message = Array(try reader.blob())
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let target = PartitionID(self.target)
        let given = try rows[rows.keys.outboxNext(target)]?.value ?? 0
        let sequence = max(given, try rows.floorOfOutbox()) + 1
        rows.put(rows.keys.outboxNext(target), Counter(sequence))
        rows.putUnread(rows.keys.outboxRow(target, sequence), BareRow(message))
        rows.note(.outbox(target: target, sequence: sequence, message: message))
    }
}
