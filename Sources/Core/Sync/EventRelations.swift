package import MatrixModel
import Primitives

/// The bundled aggregations of an event (`m.relations`). Reactions are not included, because
/// clients count them.
package final class EventRelations: Sendable {
    /// The summary of the thread of which the event is the root.
    package struct ThreadPart: Sendable {
        package var count: Int
        package var latest: EventExtras
        package var currentUserParticipated: Bool

        /// - Parameter currentUserParticipated: Whether the reader started the thread or replied in
        ///   it.
        package init(count: Int, latest: EventExtras, currentUserParticipated: Bool) {
            self.count = count
            self.latest = latest
            self.currentUserParticipated = currentUserParticipated
        }
    }

    /// The latest edit.
    package let replacement: EventExtras?
    private let references: [EventID]
    package let thread: ThreadPart?

    /// Returns nil if there are no aggregations.
    package init?(replacement: EventExtras?, references: [EventID], thread: ThreadPart?) {
        guard replacement != nil || !references.isEmpty || thread != nil else { return nil }
        self.replacement = replacement
        self.references = references
        self.thread = thread
    }

    /// The approximate size of the bundled events and event IDs.
    var byteCount: Int {
        let events =
            (replacement?.bytesWithRelations ?? 0) + (thread?.latest.bytesWithRelations ?? 0)
        return references.reduce(events) { $0 + $1.utf8.count }
    }

    func write(into writer: inout JSONWriter, roomID: RoomID?, now: WallTime) {
        writer.beginObject()
        if !references.isEmpty {
            writer.key("m.reference")
            writer.beginObject()
            writer.key("chunk")
            writer.beginArray()
            for eventID in references {
                writer.beginObject()
                writer.member("event_id", eventID)
                writer.endObject()
            }
            writer.endArray()
            writer.endObject()
        }
        if let replacement {
            writer.key("m.replace")
            replacement.write(into: &writer, roomID: roomID, now: now)
        }
        if let thread {
            writer.key("m.thread")
            writer.beginObject()
            writer.member("count", thread.count)
            writer.member("current_user_participated", thread.currentUserParticipated)
            writer.key("latest_event")
            thread.latest.write(into: &writer, roomID: roomID, now: now)
            writer.endObject()
        }
        writer.endObject()
    }
}
