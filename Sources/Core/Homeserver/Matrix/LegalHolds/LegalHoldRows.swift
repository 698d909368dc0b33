package import MatrixModel
package import Primitives
package import Projections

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

extension LegalHoldSet {
    package var restoreRule: RestoreRule { .keepHold(self) }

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
