package import Primitives
import Projections

/// A fact that contains opaque benchmark bytes. Like a room message, it is also stored as a row.
package struct RecordAppended: FactPayload {
    package static var kind: UInt8 { 100 }
    package var restoreRule: RestoreRule { .undo }
    package var bytes: [UInt8]
    package init(bytes: [UInt8]) { self.bytes = bytes }

    package func encode(into writer: inout ByteWriter) { writer.blob(bytes) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        bytes = Array(try reader.blob())
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.putBlind(rows.keys.record(position.index), BareRow(bytes))
    }
}

extension StateKeys {
    func record(_ index: LogIndex) -> RowKey<BareRow> { RowKey(key(.record).u64(index.raw)) }
}
