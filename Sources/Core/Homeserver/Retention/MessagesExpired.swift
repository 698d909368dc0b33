import MatrixModel
package import Primitives
package import Projections

/// A fact that deletes expired messages of a room. Old logs have `EventsExpired` instead.
///
/// Messages can *expire early*, which means before earlier events of their room. The root of a
/// thread only loses its content, and is deleted with its last reply.
package struct MessagesExpired: FactPayload {
    package static var kind: UInt8 { 235 }
    package var restoreRule: RestoreRule { .undo }
    /// The messages. Those that expire early are last, ordered by timestamp.
    package var expired: EventsExpired
    /// The keys of the `EarlyExpiryRow`s that list only positions before `expired.end`.
    package var obsolete: [LogIndex]

    package init(_ expired: EventsExpired, obsolete: [LogIndex] = []) {
        self.expired = expired
        self.obsolete = obsolete
    }

    package func encode(into writer: inout ByteWriter) {
        expired.encode(into: &writer)
        writer.varint(obsolete.count)
        for index in obsolete { writer.varint(index.raw) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        expired = try EventsExpired(from: &reader)
        obsolete = try reader.list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            LogIndex(try reader.varint())
        }
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard let room = try rows.room(expired.roomID) else { return }
        for index in obsolete { rows.delete(rows.keys.earlyExpiry(room.number, index)) }
        try expired.apply(into: &rows, at: place, keepingThreads: true)
    }
}

/// The messages that one log entry expired early. The search index reads it to remove their words.
package struct EarlyExpiryRow: Row {
    package var positions: [StreamPosition]
    /// The timestamp of the last message, at which the next expiry continues.
    package var reached: WallTime

    package init(positions: [StreamPosition], reached: WallTime) {
        self.positions = positions
        self.reached = reached
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(positions.count)
        for position in positions { writer.varint(position.raw) }
        writer.varint(reached)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        positions = try reader.list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            StreamPosition(try reader.varint())
        }
        reached = try reader.wallTime()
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
