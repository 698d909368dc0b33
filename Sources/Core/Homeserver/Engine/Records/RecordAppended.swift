import Keyspace
package import Primitives
import Projections

/// Bytes that mean nothing to the server were appended. Kept like a message, and like one also a row.
package struct RecordAppended: FactPayload {
    package static var kind: UInt8 { 100 }
    package static var retention: Retention { .kept }
    package var bytes: [UInt8]
    package init(bytes: [UInt8]) { self.bytes = bytes }

    package func encode(into writer: inout ByteWriter) { writer.blob(bytes) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        bytes = Array(try reader.blob())
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.putUnread(rows.keys.record(place.index), BareRow(bytes))
    }
}

extension StateKeys {
    func record(_ index: LogIndex) -> RowKey<BareRow> { RowKey(key(.record).u64(index.raw)) }
}
