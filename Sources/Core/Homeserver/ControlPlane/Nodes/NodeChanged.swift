extension NodeChanged {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.node(node), NodeRow(state: state, description: description))
    }
}
