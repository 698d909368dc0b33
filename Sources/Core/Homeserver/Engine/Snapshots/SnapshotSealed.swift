extension SnapshotSealed {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // The indexes differ if the loss of the `SnapshotDue` entry was accepted.
        guard var row = try rows[rows.keys.snapshot], row.index == index else { return }
        row.isSealed = true
        row.byteCount = byteCount
        rows.put(rows.keys.snapshot, row)
    }
}
