import MatrixModel
package import Primitives

extension MediaStoreSet {
    /// A restored row has no effect, because it names an earlier timeline.
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let row {
            rows.put(rows.keys.mediaStore, row)
        } else {
            rows.delete(rows.keys.mediaStore)
        }
    }
}

extension SetMediaStore {
    package var scopes: [ByteString] { ["media-store"] }
    /// Offloading frees disk space.
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        var (current, next) = (try decider.rows.mediaStore(), row)
        // A change of the settings keeps the progress that was made in the meantime.
        if let expected, let cursors = current?.cursors, row?.revision != expected.revision {
            if row?.id == expected.id, row?.cursors == expected.cursors { next?.cursors = cursors }
            current?.cursors = expected.cursors
        }
        guard current == expected else {
            return .rejected(.invalidParam("The media store was changed concurrently. Try again."))
        }
        return .append([.mediaStoreSet(MediaStoreSet(next))], .done)
    }
}
