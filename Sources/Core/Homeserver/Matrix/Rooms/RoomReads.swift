package import MatrixModel
package import Primitives
package import Projections

/// An event with its position in the room's timeline.
package struct PlacedEvent: Sendable, Hashable {
    package var position: StreamPosition
    package var event: StoredEvent
    package init(position: StreamPosition, event: StoredEvent) {
        self.position = position
        self.event = event
    }
}

extension StateReader {
    package func room(_ roomID: RoomID) throws -> RoomRow? { try self[keys.roomByID(roomID)] }
    package func head(_ room: RoomRow) throws -> RoomHeadRow? {
        try self[keys.roomHead(room.number)]
    }

    /// Returns the IDs of this partition's rooms that are in the public room directory.
    package func publicRooms() throws -> [RoomID] {
        var found: [RoomID] = []
        try scan(keys.publicRooms) { _, value in
            if let id = String(validating: value, as: UTF8.self) {
                found.append(RoomID(trusted: id))
            }
            return true
        }
        return found
    }

    // MARK: Events

    package func location(of eventID: EventID) throws -> EventLocationRow? {
        try self[keys.event(eventID)]
    }

    package func event(at position: StreamPosition, in room: RoomRow) throws -> PlacedEvent? {
        try self[keys.timeline(room.number, position)].map {
            PlacedEvent(position: position, event: $0.event)
        }
    }

    package func event(_ eventID: EventID, in room: RoomRow) throws -> PlacedEvent? {
        guard let location = try location(of: eventID), location.room == room.number else {
            return nil
        }
        return try event(at: location.position, in: room)
    }

    /// Events with `lower ≤ position < upper`, oldest first, or newest first when `reverse`.
    /// `body` returns false to stop.
    package func timeline(
        of room: RoomRow,
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ body: (PlacedEvent) throws -> Bool
    ) throws {
        guard lower < upper else { return }
        try rows(
            keys.timeline(room.number),
            from: keys.timeline(room.number, lower),
            to: keys.timeline(room.number, upper),
            reverse: reverse
        ) { key, row in
            guard let raw = key.u64() else { return false }
            return try body(PlacedEvent(position: StreamPosition(raw), event: row.event))
        }
    }

    // MARK: Current state

    package func state(
        _ type: ByteString,
        _ stateKey: ByteString = "",
        in room: RoomRow
    ) throws -> PlacedEvent? {
        try self[keys.currentState(room.number, type, stateKey)].map {
            PlacedEvent(position: $0.position, event: $0.event)
        }
    }

    /// Calls `body` for each current state event of a room, ordered by type and state key, until
    /// `body` returns false. If `type` is given, only events of that type are visited.
    package func states(
        of room: RoomRow,
        type: ByteString? = nil,
        _ body: (PlacedEvent) -> Bool
    ) throws {
        try rows(keys.currentState(room.number, type: type)) { _, row in
            body(PlacedEvent(position: row.position, event: row.event))
        }
    }

    // MARK: State history

    /// The event that set a state key, as of `position` inclusive.
    package func state(
        _ type: ByteString,
        _ stateKey: ByteString,
        in room: RoomRow,
        at position: StreamPosition
    ) throws -> (position: StreamPosition, row: StateHistoryRow)? {
        var found: (StreamPosition, StateHistoryRow)?
        try rows(
            keys.stateHistory(room.number, type, stateKey),
            to: position < .end
                ? keys.stateHistory(room.number, type, stateKey, position.next) : nil,
            reverse: true
        ) { key, row in
            if let raw = key.u64() { found = (StreamPosition(raw), row) }
            return false
        }
        return found
    }

    /// Positions of state events with `lower ≤ position < upper`, oldest first, with what they set.
    package func stateChanges(
        in room: RoomRow,
        from lower: StreamPosition,
        to upper: StreamPosition
    ) throws -> [(position: StreamPosition, row: StateLogRow)] {
        guard lower < upper else { return [] }
        var found: [(StreamPosition, StateLogRow)] = []
        try rows(
            keys.stateLog(room.number),
            from: keys.stateLog(room.number, lower),
            to: keys.stateLog(room.number, upper)
        ) { key, row in
            if let raw = key.u64() { found.append((StreamPosition(raw), row)) }
            return true
        }
        return found
    }

    /// Whether any state was set with `lower ≤ position < upper`.
    package func hasStateChanges(
        in room: RoomRow,
        from lower: StreamPosition,
        to upper: StreamPosition
    ) throws -> Bool {
        guard lower < upper else { return false }
        var found = false
        try scan(
            keys.stateLog(room.number),
            from: keys.stateLog(room.number, lower),
            to: keys.stateLog(room.number, upper)
        ) { _, _ in
            found = true
            return false
        }
        return found
    }
}
