package import Primitives
package import Projections

/// A fact that tells every replica to take a Raft snapshot of its rows as of this log entry.
package struct SnapshotDue: FactPayload {
    package static var kind: UInt8 { 224 }
    package var restoreRule: RestoreRule { .undo }
    private static let chunkBytesMax = 16 << 20

    /// The layout of the leader's rows. A replica with another layout takes no snapshot.
    package var layout: RowLayout
    /// The size at which a chunk ends. The digests agree only if all replicas use the same size.
    package var chunkBytes: Int
    /// The leader's time.
    package var time: WallTime

    package init(layout: RowLayout, chunkBytes: Int, time: WallTime) {
        self.layout = layout
        self.chunkBytes = chunkBytes
        self.time = time
    }

    package var requiredLevel: FeatureLevel { layout.level }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(layout.raw)
        writer.varint(UInt64(chunkBytes))
        writer.varint(time)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        layout = RowLayout(try reader.u32())
        let size = try reader.varint()
        guard size <= Self.chunkBytesMax else { throw .invalid("the chunk size is too large") }
        chunkBytes = Int(size)
        time = try reader.wallTime()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        var row = try rows[rows.keys.snapshot] ?? SnapshotRow()
        row.index = position.index
        row.time = time
        row.expiredBytes = 0
        row.isSealed = false
        rows.put(rows.keys.snapshot, row)
    }
}
