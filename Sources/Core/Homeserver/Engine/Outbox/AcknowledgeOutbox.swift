package import Primitives

/// A command that deletes the outbox messages up to sequence number `upTo`, because `target` has
/// applied them.
package struct AcknowledgeOutbox: CommandPayload {
    package var target: PartitionID
    package var upTo: UInt64
    package init(target: PartitionID, upTo: UInt64) {
        self.target = target
        self.upTo = upTo
    }

    package static var kind: UInt8 { 61 }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(target.raw)
        writer.varint(upTo)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        target = PartitionID(try reader.u16())
        upTo = try reader.varint()
    }

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.outboxAcknowledged(OutboxAcknowledged(target: target.raw, upTo: upTo))], .done)
    }
}
