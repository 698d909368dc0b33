package import Primitives
import Projections

extension SnapshotDue {
    package var restoreRule: RestoreRule { .undo }
    static let chunkBytesMax = 16 << 20

    package var requiredLevel: FeatureLevel { layout.level }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        var row = try rows[rows.keys.snapshot] ?? SnapshotRow()
        row.index = position.index
        row.time = time
        row.expiredBytes = 0
        row.isSealed = false
        rows.put(rows.keys.snapshot, row)
    }
}
