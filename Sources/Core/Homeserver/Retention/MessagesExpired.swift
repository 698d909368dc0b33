package import Primitives
package import Projections

extension MessagesExpired {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard let room = try rows.room(expired.roomID) else { return }
        for index in obsolete { rows.delete(rows.keys.earlyExpiry(room.number, index)) }
        try expired.apply(into: &rows, at: place, keepingThreads: true)
    }
}

extension StateKeys {
    func earlyExpiry(_ room: UInt64, _ index: LogIndex) -> RowKey<EarlyExpiryRow> {
        RowKey(key(.earlyExpiry).u64(room).u64(index.raw))
    }
}

extension StateReader {
    /// Visits a room's early expiries after a log index, oldest first, until `body` returns false.
    package func earlyExpiries(
        of room: RoomRow,
        after index: LogIndex,
        _ body: (LogIndex, [StreamPosition]) throws -> Bool
    ) throws {
        let all = RowPrefix<EarlyExpiryRow>(keys.key(.earlyExpiry).u64(room.number))
        try rows(all, from: keys.earlyExpiry(room.number, index.next)) { key, row in
            try key.u64().map { try body(LogIndex($0), row.positions) } ?? false
        }
    }
}

extension StoredEvent {
    /// Whether the event is an expired thread root, which is stored as redacted by itself.
    var isExpiredRoot: Bool { redactedBy == eventID }
}

extension Projector {
    /// Deletes a message from the timeline.
    mutating func delete(_ event: StoredEvent, at position: StreamPosition, in room: RoomRow) {
        delete(keys.timeline(room.number, position))
        delete(keys.event(event.eventID))
    }
}
