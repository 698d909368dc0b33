package import Homeserver
package import MatrixModel
package import Primitives
import Projections
import Sync

/// A decrypted event for an integration.
package struct DeliveredEvent: Sendable {
    /// The kinds of events. Only application services receive other kinds than room events.
    package enum Kind: String, Sendable {
        case room
        /// A to-device message. `json` has one object for each device, separated by commas.
        case toDevice = "to-device"
        /// A change of the sender's devices or keys. `json` is empty.
        case deviceList = "device-list"

        /// The text that a status shows in place of an event ID.
        var label: EventID { EventID(trusted: rawValue) }
    }

    package let kind: Kind
    package let roomID: RoomID
    package let position: StreamPosition
    package let eventID: EventID
    package let type: ByteString
    package let sender: UserID
    package let stateKey: ByteString?
    package let timestamp: WallTime
    package let content: JSONValue
    /// The event in the client format, including `room_id`.
    package let json: [UInt8]
    /// Whether the content was removed by a redaction or an erasure.
    package let isRedacted: Bool
    /// The target of a redaction.
    package let redacts: EventID?

    package var location: DeliveryCursor.PendingEvent { .init(roomID: roomID, position: position) }
}

extension DeliveredEvent {
    /// Creates an event that is not a room event.
    init(_ kind: Kind, at location: DeliveryCursor.PendingEvent, sender: UserID, json: [UInt8]) {
        (self.kind, self.sender, self.json) = (kind, sender, json)
        (roomID, position, eventID) = (location.roomID, location.position, kind.label)
        (type, stateKey, timestamp, content) = ("", nil, .zero, .null)
        (isRedacted, redacts) = (false, nil)
    }
}

/// Reads a room on behalf of an integration's bot account.
extension RoomRows: DeliveryTimeline {
    func nextDeliverable(
        to bot: UserID,
        from start: StreamPosition,
        isJoined: Bool
    ) throws -> StreamPosition? {
        let (keys, stateKey) = (reader.keys, ByteString(bot))
        var found: UInt64?
        func first(_ key: inout KeyParser, _: UnsafeRawBufferPointer) -> Bool {
            found = key.u64()
            return false
        }
        if isJoined {
            let lower = keys.timeline(room.number, start)
            try reader.scan(keys.timeline(room.number), from: lower, first)
        } else {
            let history = keys.stateHistory(room.number, "m.room.member", stateKey)
            let lower = keys.stateHistory(room.number, "m.room.member", stateKey, start)
            try reader.scan(history, from: lower, first)
        }
        return found.map { StreamPosition($0) }
    }

    func identity(at position: StreamPosition) throws -> (eventID: EventID, sender: UserID)? {
        try reader.event(at: position, in: room).map { ($0.event.eventID, $0.event.sender) }
            ?? deviceList(at: position).map { (DeliveredEvent.Kind.deviceList.label, $0) }
    }

    /// Returns the member whose devices changed at a position, unless they have changed again since.
    private func deviceList(at position: StreamPosition) throws -> UserID? {
        guard position.canBeDeviceList else { return nil }
        let index = position.index
        return try reader.deviceLists(in: room, since: LogIndex(index.raw - 1), until: index).first
    }

    func isJoined(_ bot: UserID, at position: StreamPosition) throws -> Bool {
        try reader.state("m.room.member", ByteString(bot), in: room, at: position)?.row.word
            == "join"
    }

    func deliveredEvent(
        at position: StreamPosition,
        to bot: UserID,
        now: WallTime
    ) throws -> DeliveredEvent? {
        guard let event = try event(at: position) else {
            return try deviceList(at: position).map {
                DeliveredEvent(
                    .deviceList,
                    at: .init(roomID: roomID, position: position),
                    sender: $0,
                    json: []
                )
            }
        }
        var extras = EventExtras(event)
        if let redaction = try event.redactedBy.flatMap({ try self.event($0) }),
            try isJoined(bot, at: StreamPosition(redaction.position))
        {
            extras.redactedBecause = redaction
        }
        // Bridges need the previous membership to distinguish a join from a profile change.
        if event.type == "m.room.member", let stateKey = event.stateKey {
            extras.replaced = try state(event.type, stateKey, before: position)
        }
        var writer = JSONWriter()
        extras.writeState(into: &writer, roomID: roomID, now: now)
        return DeliveredEvent(
            kind: .room,
            roomID: roomID,
            position: position,
            eventID: event.eventID,
            type: event.type,
            sender: event.sender,
            stateKey: event.stateKey,
            timestamp: event.timestamp,
            content: try JSONValue(parsing: Array(event.content), limits: .stored),
            json: writer.finish(),
            isRedacted: event.redactedBy != nil || event.isErased,
            redacts: event.redacts
        )
    }
}
