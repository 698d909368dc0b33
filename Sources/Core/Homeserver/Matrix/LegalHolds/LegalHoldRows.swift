package import MatrixModel
package import Primitives
package import Projections

/// A legal hold, which preserves the content of a room. It is stored in the room's partition, so
/// that the log orders it against the room's redactions and expiry.
package struct LegalHoldRow: Row {
    package var placedAt: WallTime
    package init(placedAt: WallTime) { self.placedAt = placedAt }

    package func encode(into writer: inout ByteWriter) { writer.varint(placedAt) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        placedAt = try reader.wallTime()
    }
}

extension StateKeys {
    func legalHold(_ roomID: RoomID) -> RowKey<LegalHoldRow> {
        RowKey(key(.legalHold).last(roomID))
    }
    var legalHolds: RowPrefix<LegalHoldRow> { RowPrefix(key(.legalHold)) }
    func heldOriginal(_ room: UInt64, _ position: StreamPosition) -> RowKey<TimelineRow> {
        RowKey(key(.heldOriginal).u64(room).u64(position.raw))
    }
    func heldOriginals(_ room: UInt64) -> RowPrefix<TimelineRow> {
        RowPrefix(key(.heldOriginal).u64(room))
    }
}

extension StateReader {
    /// Returns the legal hold on a room, or nil if the room is not held.
    package func legalHold(on roomID: RoomID) throws -> LegalHoldRow? {
        try self[keys.legalHold(roomID)]
    }

    /// Returns the legal holds on this partition's rooms.
    package func legalHolds() throws -> [(name: RoomID, row: LegalHoldRow)] {
        try named(keys.legalHolds)
    }

    /// Returns an event as it was before its redaction, if a hold has preserved the original.
    package func heldOriginal(at position: StreamPosition, in room: RoomRow) throws -> StoredEvent?
    {
        try self[keys.heldOriginal(room.number, position)]?.event
    }
}

extension Projector {
    func isHeld(_ roomID: RoomID) throws -> Bool { try self[keys.legalHold(roomID)] != nil }
}

/// A fact that places or lifts a legal hold. Lifting deletes the originals of the events that were
/// redacted under the hold.
package struct LegalHoldSet: FactPayload {
    package static var kind: UInt8 { 238 }
    package var restoreRule: RestoreRule { .keepHold(self) }
    package var roomID: RoomID
    /// The new hold, or nil to lift the hold.
    package var hold: LegalHoldRow?

    package init(roomID: RoomID, hold: LegalHoldRow?) {
        self.roomID = roomID
        self.hold = hold
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.bool(hold != nil)
        hold?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        hold = try reader.bool() ? try LegalHoldRow(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // A restore reapplies later holds, also those on rooms that did not exist yet.
        guard let room = try rows.room(roomID) else { return }
        if let hold {
            rows.put(rows.keys.legalHold(roomID), hold)
        } else {
            rows.delete(rows.keys.legalHold(roomID))
            rows.deleteBlind(rows.keys.heldOriginals(room.number))
        }
    }
}
