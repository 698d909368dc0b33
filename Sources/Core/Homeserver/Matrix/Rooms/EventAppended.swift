import MatrixModel
package import Primitives
import Projections

extension EventAppended {
    package var restoreRule: RestoreRule { .keepModeration(self) }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        guard let room = try rows.room(roomID), var head = try rows.head(room.number) else {
            return
        }
        let position = place.position
        head.lastEventID = event.eventID
        head.depth = event.depth
        head.lastPosition = position
        rows.put(rows.keys.timeline(room.number, position), TimelineRow(event))
        rows.put(
            rows.keys.event(event.eventID),
            EventLocationRow(room: room.number, position: position)
        )
        if let key = rows.keys.timestamp(of: event, room.number, position) {
            rows.putBlind(key, .empty)
        }
        if let stateKey = event.stateKey {
            try setState(stateKey, at: position, in: room, &head, &rows)
        }
        if event.relation != nil { try rows.relate(event, at: position, in: room, &head) }
        if let target = event.redacts { try redact(target, at: position, in: room, &head, &rows) }
        rows.setHead(room.number, head)
        rows.notify(.room(roomID: roomID, position: position))
    }

    private func setState(
        _ stateKey: ByteString,
        at position: StreamPosition,
        in room: RoomRow,
        _ head: inout RoomHeadRow,
        _ rows: inout Projector
    ) throws {
        let key = rows.keys.currentState(room.number, event.type, stateKey)
        let word = historyValue(event.type, event.clear[...])
        let previous = try rows[key]
        head.counts.replace(previous?.event, by: event)
        if event.type == "m.room.member" {
            let member = UserID(trusted: stateKey.raw)
            rows.notify(.membership(userID: member, roomID: roomID, membership: word))
            if let previous, isPending(membershipValue(previous.event)) {
                rows.delete(rows.keys.pendingMember(room.number, previous.position))
            }
            if isPending(word) {
                rows.putBlind(rows.keys.pendingMember(room.number, position), BareRow(member.raw))
            }
        }
        if event.type == "m.room.member" || event.type == "m.room.encryption" {
            rows.notify(.recipients(roomID: roomID, index: position.index))
        }
        try rows.updateLinkedMembers(of: roomID, after: event)
        rows.put(key, StateRow(position: position, event: event))
        rows.putBlind(
            rows.keys.stateHistory(room.number, event.type, stateKey, position),
            StateHistoryRow(eventID: event.eventID, word: word)
        )
        rows.putBlind(
            rows.keys.stateLog(room.number, position),
            StateLogRow(type: event.type, stateKey: stateKey)
        )
    }

    /// Redacts an event in its timeline row and, if it is current state, in its state row. The
    /// encrypted content remains in the log until the log is truncated.
    private func redact(
        _ target: EventID,
        at position: StreamPosition,
        in room: RoomRow,
        _ head: inout RoomHeadRow,
        _ rows: inout Projector
    ) throws {
        guard let location = try rows[rows.keys.event(target)], location.room == room.number,
            let version = RoomVersion(rawValue: room.version),
            let original = try rows[rows.keys.timeline(room.number, location.position)]?.event,
            original.redactedBy == nil
        else { return }
        if try rows.isHeld(roomID) {
            rows.putBlind(
                rows.keys.heldOriginal(room.number, location.position),
                TimelineRow(original)
            )
        }
        let stripped = original.redacted(by: event.eventID, in: version)
        rows.put(rows.keys.timeline(room.number, location.position), TimelineRow(stripped))
        rows.notify(.redaction(roomID: roomID, index: position.index))
        if original.relation != nil { try rows.unrelate(at: location.position, in: room) }
        guard let stateKey = stripped.stateKey else { return }
        let key = rows.keys.currentState(room.number, stripped.type, stateKey)
        if let current = try rows[key], current.event.eventID == target {
            head.counts.replace(current.event, by: stripped)
            rows.put(key, StateRow(position: current.position, event: stripped))
        }
    }
}

/// Returns the `membership` of a member event, read from its unencrypted content.
package func membershipValue(_ event: StoredEvent) -> String {
    historyValue("m.room.member", event.clear[...])
}

/// Returns whether the account of a user with this membership stores the room's stripped state.
private func isPending(_ membership: String) -> Bool {
    membership == "invite" || membership == "knock"
}

/// Returns the value of a state event that history visibility checks need, or an empty string.
///
/// - Parameter clear: The unencrypted part of the event's content.
package func historyValue(_ type: ByteString, _ clear: ArraySlice<UInt8>) -> String {
    switch type {
    case "m.room.member": word("membership", in: clear) ?? "leave"
    case "m.room.history_visibility": word("history_visibility", in: clear) ?? "shared"
    default: ""
    }
}

private func word(_ key: String, in clear: ArraySlice<UInt8>) -> String? {
    guard let document = try? JSONDocument(parsing: clear) else { return nil }
    return document.root[key]?.string
}
