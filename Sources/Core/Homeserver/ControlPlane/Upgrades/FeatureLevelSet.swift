package import Primitives
package import Projections

/// The current or the initial feature level of the cluster, in the control partition.
package struct FeatureLevelRow: Row {
    package var level: FeatureLevel

    package init(_ level: FeatureLevel) { self.level = level }

    package func encode(into writer: inout ByteWriter) { writer.u8(level.raw) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        level = FeatureLevel(try reader.u8())
    }
}

/// A fact that records that the cluster's feature level was raised.
package struct FeatureLevelSet: FactPayload {
    package static var kind: UInt8 { 96 }
    package var restoreRule: RestoreRule { .keepFinalization(self) }
    package var level: FeatureLevel

    package init(_ level: FeatureLevel) { self.level = level }

    package func encode(into writer: inout ByteWriter) { writer.u8(level.raw) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        level = FeatureLevel(try reader.u8())
    }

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
