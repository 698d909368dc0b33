package import Primitives

/// The blob changes after a partition's cursor that the offloader handles in one step.
package struct OffloadBatch: Sendable {
    package private(set) var changes: [BlobChange] = []

    /// Takes whole log entries from `pending` until their files have `bytesMax` bytes.
    package init(_ pending: [BlobChange], bytesMax: UInt64) {
        var remaining = bytesMax
        for change in pending {
            guard remaining > 0 || change.index == changes.last?.index else { break }
            changes.append(change)
            remaining -= min(remaining, change.size ?? 0)
        }
    }

    /// Returns `cursor` moved past the files that are done, or nil if it cannot move.
    package func advance(
        _ cursor: MediaStoreRow.Cursor,
        isDone: (BlobChange) -> Bool
    ) -> MediaStoreRow.Cursor? {
        guard let end = end(isDone: isDone) else { return nil }
        var next = cursor
        next.offloaded = end
        // A batch without purges needs no second log entry.
        if cursor.purged >= cursor.offloaded, changes.allSatisfy({ $0.size != nil }) {
            next.purged = max(cursor.purged, end)
        }
        return next
    }

    /// Returns the last index up to which every added file is done, or nil if there is none.
    package func end(isDone: (BlobChange) -> Bool) -> LogIndex? {
        guard let blocked = changes.first(where: { $0.size != nil && !isDone($0) }) else {
            return changes.last?.index
        }
        return changes.last { $0.index < blocked.index }?.index
    }
}
