package import KeyValue
package import Primitives
package import Projections

/// A decoder that converts the chunks of a Raft snapshot to batches for the state store.
///
/// The state store can be flushed after any batch. The loader therefore writes the applied index
/// last, so that a crash cannot leave incomplete rows that appear complete.
package struct RaftSnapshotLoader: Sendable {
    private let space: RowSpace
    private let appliedKey: [UInt8]
    private var layouts: (stored: RowLayout, wanted: RowLayout)
    private var applied: [UInt8]?

    /// - Parameter space: The destination, which must contain no rows.
    /// - Parameter layout: The layout of the destination. Rows of an older layout are converted.
    package init(
        _ snapshot: RaftSnapshot,
        into space: RowSpace,
        as layout: RowLayout
    ) throws(UnsupportedFormat) {
        try snapshot.checkLayout(against: layout)
        layouts = (snapshot.layout, layout)
        #if PLANTED_BUGS
        if PlantedBug.snapshotNotConverted.isActive { layouts.stored = layout }
        #endif
        self.space = space
        appliedKey = StateKeys(space).applied.bytes
    }

    /// Returns the rows of a chunk, which the caller must have verified.
    package mutating func rows(of chunk: [UInt8]) throws(DecodeError) -> WriteBatch {
        var batch = WriteBatch()
        batch.reserve(bytes: chunk.count + chunk.count / 4)
        var reader = ChunkReader(chunk, keyPrefix: space.prefix)
        while let value = try reader.nextValue() {
            if reader.key == appliedKey {
                applied = Array(value)
            } else {
                batch.put(reader.key, value, in: .state)
            }
        }
        layouts.wanted.convert(&batch, from: layouts.stored)
        return batch
    }

    /// Returns the last batch, which marks the rows as complete.
    package func finish() throws(DecodeError) -> WriteBatch {
        guard let applied else { throw .invalid("the Raft snapshot has no applied index") }
        var batch = WriteBatch()
        batch.put(appliedKey, applied, in: .state)
        layouts.wanted.convert(&batch, from: layouts.stored)
        return batch
    }
}
