package import KeyValue
package import Primitives

/// Removes the bodies of individual entries and truncates the start of the log.
extension MessageLog {
    /// Removes the bodies of individual entries after a redaction or an erasure, or when a
    /// compactable entry is obsolete. The headers remain, so the hash chain still verifies.
    ///
    /// - Returns: The number of bodies removed, excluding entries that were already blank.
    @discardableResult
    package mutating func prune(
        _ indexes: some Sequence<LogIndex>,
        into batch: inout WriteBatch
    ) throws(LogError) -> Int {
        var pruned = 0
        for index in indexes {
            try check(index)
            // The row is not in the store yet, and its pending write would restore the body.
            guard index <= durableIndex else {
                throw .refused("log entry \(index) is not durable yet")
            }
            let row = try storedRow(at: index)
            guard row.location != .pruned, row.header.bodyCount > 0 else { continue }
            let key = LogKeys.record(partition, index)
            batch.put(key, row.blanked, in: LogFamilies.records)
            if row.location == .compactable { batch.delete(key, in: LogFamilies.compactable) }
            cache.blank(index)
            pruned += 1
        }
        return pruned
    }

    /// Returns the indexes in `range` that still have a compactable body, oldest first.
    package func compactableEntries(
        in range: ClosedRange<LogIndex>,
        limit: Int
    ) throws(LogError) -> [LogIndex] {
        var found: [LogIndex] = []
        guard limit > 0 else { return found }
        do throws(StoreError) {
            try store.scan(
                from: LogKeys.record(partition, range.lowerBound),
                to: LogKeys.record(partition, range.upperBound.next),
                in: LogFamilies.compactable,
                reverse: false
            ) { key, _ in
                if let index = LogKeys.index(of: key) { found.append(index) }
                return found.count < limit
            }
        } catch {
            throw .store(error)
        }
        return found
    }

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
