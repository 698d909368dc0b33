import Projections

extension PlacementRow {
    /// The maximum length of `regions`. Later regions get no reserved partitions.
    package static let regionsMax = 64
}

extension PlacementSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.placement, row)
    }
}

extension StateKeys {
    var placement: RowKey<PlacementRow> { RowKey(key(.placement)) }
}

extension StateReader {
    func placement() throws -> PlacementRow { try self[keys.placement] ?? PlacementRow() }
}
