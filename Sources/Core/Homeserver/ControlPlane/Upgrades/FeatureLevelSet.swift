package import Primitives
package import Projections

extension FeatureLevelSet {
    package var restoreRule: RestoreRule { .keepFinalization(self) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.featureLevel, FeatureLevelRow(level))
        // Only the bootstrap writes this fact directly after the start of the timeline.
        if position.index == LogIndex(2) {
            rows.put(rows.keys.initialFeatureLevel, FeatureLevelRow(level))
        }
    }
}

extension StateKeys {
    var featureLevel: RowKey<FeatureLevelRow> { RowKey(key(.featureLevel)) }
    var initialFeatureLevel: RowKey<FeatureLevelRow> { RowKey(key(.featureLevel).u64(0)) }
}

extension StateReader {
    /// Returns the cluster's feature level. The reader must belong to the control partition.
    package func featureLevel() throws -> FeatureLevel { max(try storedFeatureLevel(), .lowest) }

    /// Returns the level that the control partition records. After a migration, it is below
    /// `featureLevel` until the partition's leader has raised it.
    package func storedFeatureLevel() throws -> FeatureLevel {
        try self[keys.featureLevel]?.level ?? .first
    }

    /// Returns the level at which the cluster was created. The reader must belong to the control
    /// partition.
    package func initialFeatureLevel() throws -> FeatureLevel {
        try self[keys.initialFeatureLevel]?.level ?? .first
    }
}
