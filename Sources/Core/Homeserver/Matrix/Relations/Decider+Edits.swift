import MatrixModel
import Primitives
import Projections

/// Extends a redaction to the edits of its target, because each edit repeats the whole text.
extension Decider {
    /// The number of events that fit into a log entry after the redaction itself.
    private static var redactedEditsMax: Int { StreamPosition.eventsPerEntryMax - 1 }

    /// Appends a redaction for each edit of an event, in the log entry that redacts the event.
    ///
    /// These are ordinary events, so clients, bridges and legal holds treat them like any other.
    mutating func redactEdits(
        of target: EventID,
        by author: EventAuthor,
        in head: inout RoomHead,
        _ context: DecisionContext
    ) throws -> [Fact] {
        // The client's transaction ID belongs only to the event that the client has sent.
        let author = EventAuthor(
            sender: author.sender,
            senderKeyID: author.senderKeyID,
            isServer: author.isServer
        )
        var facts: [Fact] = []
        defer { rooms[head.roomID] = head }
        for (offset, edit) in try edits(of: target, in: head.roomID).enumerated() {
            let draft = EventIntent(redacting: edit)
            let result = try append(draft, by: author, to: &head, ordinal: offset + 1, context)
            // The redaction of the power levels can end the author's right to send events.
            guard case .success(let appended) = result else { break }
            facts += appended
        }
        return facts
    }

    /// Returns the unredacted edits that the sender of an event has made, and their own edits.
    private func edits(of target: EventID, in roomID: RoomID) throws -> [EventID] {
        guard let sender = try findEvent(target, in: roomID)?.sender else { return [] }
        let room = try rows.room(roomID)
        let recent = inFlightEvents.filter {
            $0.value.roomID == roomID && $0.value.sender == sender
        }
        let inFlight = Dictionary(grouping: recent.keys.sorted()) { recent[$0]?.replaces }
        var seen = Set(inFlightEvents.values.compactMap(\.redacts))
        var (found, visited) = ([target], 0)
        // A state event is never an edit, but skipping it is work too.
        var stateEventsLeft = Self.redactedEditsMax
        while visited < found.count, found.count <= Self.redactedEditsMax {
            let parent = found[visited]
            visited += 1
            found += (inFlight[parent] ?? []).filter { seen.insert($0).inserted }
            guard let room, let position = try rows.location(of: parent)?.position else { continue }
            try rows.relations(to: position, Relation.replacement, by: sender, in: room) { edit in
                if try rows[rows.keys.stateLog(room.number, edit)] == nil,
                    let id = try rows[rows.keys.relation(room.number, position, edit)]?.eventID
                {
                    if seen.insert(id).inserted { found.append(id) }
                } else {
                    stateEventsLeft -= 1
                }
                return found.count <= Self.redactedEditsMax && stateEventsLeft > 0
            }
        }
        return Array(found.dropFirst().prefix(Self.redactedEditsMax))
    }
}
