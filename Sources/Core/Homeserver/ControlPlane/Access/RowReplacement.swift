package import Primitives
package import Projections

/// A fact that replaces or deletes the row with a given ID. The protocol supplies its encoding and
/// its effect.
package protocol RowReplacement: FactPayload {
    associatedtype Value: Row

    var id: String { get }
    /// The new row, or nil to delete the row.
    var row: Value? { get }

    init(id: String, row: Value?)

    func key(in keys: StateKeys) -> RowKey<Value>
}

extension RowReplacement {
    package func encode(into writer: inout ByteWriter) {
        writer.string(id)
        writer.bool(row != nil)
        row?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let id: String = try reader.string()
        let row = try reader.bool() ? try Value(from: &reader) : nil
        self.init(id: id, row: row)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = key(in: rows.keys)
        if let row { rows.put(key, row) } else { rows.delete(key) }
    }
}
