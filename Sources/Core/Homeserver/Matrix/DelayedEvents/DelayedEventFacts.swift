package import Primitives

/// A fact that stores a delayed event and starts its delay.
package struct DelayedEventScheduled: FactPayload {
    package static var kind: UInt8 { 130 }
    package var restoreRule: RestoreRule { .undo }
    package var id: DelayedEventID
    package var row: DelayedEventRow

    package init(_ id: DelayedEventID, _ row: DelayedEventRow) {
        self.id = id
        self.row = row
    }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        row.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try DelayedEventID(from: &reader)
        row = try DelayedEventRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.delayedEvent(id), row)
        rows.notify(.delayedEvent(id, row.timing))
    }
}

/// A fact that starts a delay of more than 60 seconds again.
package struct DelayedEventRestarted: FactPayload {
    package static var kind: UInt8 { 131 }
    package var restoreRule: RestoreRule { .undo }
    package var id: DelayedEventID
    package var time: WallTime

    package init(_ id: DelayedEventID, at time: WallTime) {
        self.id = id
        self.time = time
    }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        writer.varint(time)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try DelayedEventID(from: &reader)
        time = try reader.wallTime()
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard var row = try rows[rows.keys.delayedEvent(id)] else { return }
        row.timing.runningSince = time
        rows.put(rows.keys.delayedEvent(id), row)
        rows.notify(.delayedEvent(id, row.timing))
    }
}

/// A fact that deletes a delayed event, because it was sent or cancelled.
package struct DelayedEventRemoved: FactPayload {
    package static var kind: UInt8 { 132 }
    package var restoreRule: RestoreRule { .keepLatest(.delayedEvent(id.userID, id.number)) }
    package var id: DelayedEventID

    package init(_ id: DelayedEventID) { self.id = id }

    package func encode(into writer: inout ByteWriter) { id.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try DelayedEventID(from: &reader)
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard let row = try rows[rows.keys.delayedEvent(id)] else { return }
        rows.delete(rows.keys.delayedEvent(id))
        // The expiry of the room's events does not reach the copies in this partition's log.
        try rows.noteExpired(bytes: row.ciphertext.count)
        rows.notify(.delayedEvent(id, nil))
    }
}
