import Primitives
package import Projections

extension NodeChanged {
    /// Converts a row of a Raft snapshot. Returns nil if the key is not that of a node.
    package init?(key: KeyParser, row bytes: ArraySlice<UInt8>) throws {
        var key = key
        guard let number = key.u64().flatMap(UInt32.init(exactly:)) else { return nil }
        let row = try NodeRow(Array(bytes))
        self.init(node: NodeID(number), state: row.state, description: row.description)
    }

    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.node(node), NodeRow(state: state, description: description))
    }
}
