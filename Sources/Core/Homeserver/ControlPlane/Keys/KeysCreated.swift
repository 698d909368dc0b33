package import Primitives
import Projections

/// A fact that stores new keys for one partition, wrapped under a wrap epoch of the cluster's key
/// ring.
///
/// The fact is the only copy of the keys. It is removed only when the whole log is compacted
/// (`KeyLogBegun`).
package struct KeysCreated: FactPayload {
    package static var kind: UInt8 { 70 }
    package var restoreRule: RestoreRule { .keepKeys }
    package var first: UInt64
    package var partition: UInt16
    package var wrapped: [[UInt8]]

    package init(first: UInt64, partition: UInt16, wrapped: [[UInt8]]) {
        self.first = first
        self.partition = partition
        self.wrapped = wrapped
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(first)
        writer.u16(partition)
        writer.varint(wrapped.count)
        for each in wrapped { writer.blob(each) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        first = try reader.varint()
        partition = try reader.u16()
        wrapped = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            wrapped.append(Array(try reader.blob()))
        }
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        for (offset, key) in wrapped.enumerated() {
            rows.putKey(first + UInt64(offset), wrapped: key)
        }
        rows.put(rows.keys.keyAllocation, Counter(first + UInt64(wrapped.count)))
    }
}
