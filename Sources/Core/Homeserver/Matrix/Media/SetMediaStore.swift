import MatrixModel
package import Primitives
import Projections

/// A fact that replaces or deletes the row of the media store.
package struct MediaStoreSet: FactPayload {
    package static var kind: UInt8 { 117 }
    /// A restored row has no effect, because it names an earlier timeline.
    package var restoreRule: RestoreRule { .undo }
    package var row: MediaStoreRow?

    package init(_ row: MediaStoreRow?) { self.row = row }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(row != nil)
        row?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try reader.bool() ? try MediaStoreRow(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let row {
            rows.put(rows.keys.mediaStore, row)
        } else {
            rows.delete(rows.keys.mediaStore)
        }
    }
}

/// A compare-and-set command for the row of the media store.
package struct SetMediaStore: CommandPayload {
    package static var kind: UInt8 { 117 }
    package var expected: MediaStoreRow?
    package var row: MediaStoreRow?

    package init(from expected: MediaStoreRow?, to row: MediaStoreRow?) {
        self.expected = expected
        self.row = row
    }

    package func encode(into writer: inout ByteWriter) {
        MediaStoreSet(expected).encode(into: &writer)
        MediaStoreSet(row).encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        expected = try MediaStoreSet(from: &reader).row
        row = try MediaStoreSet(from: &reader).row
    }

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
