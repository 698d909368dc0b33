package import Primitives

/// `target` has folded all messages up to this number.
package struct OutboxAcknowledged: FactPayload {
    package static var kind: UInt8 { 62 }
    package static var retention: Retention { .passing }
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let target = PartitionID(self.target)
        rows.deleteUnread(
            from: rows.keys.outboxRow(target, 0),
            to: rows.keys.outboxRow(target, upTo + 1)
        )
    }
}
