package import Projections

extension ClusterRestored {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.restoration(timeline), RestorationRow(fact: self))
        // The cancellation of a shorter window may be among the entries that were not restored.
        let window = rows.keys.scheduledBackupWindow
        if let next = try rows[window], next.shortenedAt > restorePoint { rows.delete(window) }
    }
}

extension StateKeys {
    func restoration(_ timeline: UInt64) -> RowKey<RestorationRow> {
        RowKey(key(.restoration).u64(timeline))
    }
    var restorations: RowPrefix<RestorationRow> { RowPrefix(key(.restoration)) }
}

extension StateReader {
    /// Returns all restores, oldest first.
    package func restorations() throws -> [ClusterRestored] {
        var found: [ClusterRestored] = []
        try rows(keys.restorations) { _, row in
            found.append(row.fact)
            return true
        }
        return found
    }
}
