package import KeyValue
package import Primitives

/// Truncates the start of the log.
extension MessageLog {
    /// Removes all entries up to and including `index`, with their headers. This is used after a
    /// snapshot, and for the partition whose old entries must be destroyed.
    ///
    /// The bytes remain on disk until the caller requests a compaction of the store.
    package mutating func truncatePrefix(
        through index: LogIndex,
        into batch: inout WriteBatch
    ) throws(LogError) {
        guard index > base.index else { return }
        guard index <= durableIndex else {
            throw .refused("the log entries up to \(index) are not durable yet")
        }
        let last = try tail(at: index)
        removeRows(from: .zero, through: index, into: &batch)
        // A loss that ends exactly at `index` is kept, because its anchor verifies the next entry.
        for loss in losses where loss.last < index {
            batch.delete(LogKeys.meta(partition, .loss, loss.first), in: LogFamilies.meta)
        }
        losses.removeAll { $0.last < index }
        removeCorruptIndexes(into: &batch) { $0 <= index }
        cache.cut(through: index)
        base = last
        putBase(into: &batch)
    }
}
