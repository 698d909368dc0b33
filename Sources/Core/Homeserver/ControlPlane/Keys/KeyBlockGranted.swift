package import Primitives

/// Key IDs `first ..< first + count` are durable and belong to this partition.
package struct KeyBlockGranted: PartitionMessage {
    package static var kind: UInt8 { 63 }
    package static var retention: Retention { .kept }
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        var block = try rows[rows.keys.keyBlock] ?? KeyBlockRow()
        block.ranges.append(first..<first + count)
        rows.put(rows.keys.keyBlock, block)
        rows.note(.keyBlock)
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception {
        try first >= decider.keyIDsMistrusted() ? .recorded : .replaced([])
    }
}
