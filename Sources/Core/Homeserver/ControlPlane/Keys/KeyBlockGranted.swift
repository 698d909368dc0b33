package import Primitives

/// A message that grants the key IDs `first ..< first + count` to the receiving partition. The keys
/// are already durable.
package struct KeyBlockGranted: PartitionMessage {
    package static var kind: UInt8 { 63 }
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .requestedAgain }
    package var first: UInt64
    package var count: UInt64

    package init(first: UInt64, count: UInt64) {
        self.first = first
        self.count = count
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(first)
        writer.varint(count)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        first = try reader.varint()
        count = try reader.varint()
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var block = try rows[rows.keys.keyBlock] ?? KeyBlockRow()
        block.ranges.append(first..<first + count)
        rows.put(rows.keys.keyBlock, block)
        rows.notify(.keyBlock)
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        let restarted = try decider.rows.restarts().last?.keyIDsBelow ?? 0
        return try first >= max(restarted, decider.untrustedKeyIDBound())
            ? .recorded : .replaced([])
    }
}
