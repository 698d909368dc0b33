package import Projections

/// A fact that replaces or deletes the row with a given ID. The protocol supplies its effect.
package protocol RowReplacement: FactPayload {
    associatedtype Value: Row

    var id: String { get }
    /// The new row, or nil to delete the row.
    var row: Value? { get }

    init(id: String, row: Value?)

    func key(in keys: StateKeys) -> RowKey<Value>
}

extension RowReplacement {
    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = key(in: rows.keys)
        if let row { rows.put(key, row) } else { rows.delete(key) }
    }
}
