package import MatrixModel
import MatrixRules
import Primitives
import Projections

/// Loads room heads from the state store and caches them for the decider.
extension StateReader {
    /// Builds a room's head from the state store, with its authorisation state and `slots` loaded.
    package func roomHead(_ roomID: RoomID, loading slots: [StateSlot] = []) throws -> RoomHead? {
        guard let room = try room(roomID), let row = try head(room),
            let version = RoomVersion(rawValue: room.version)
        else { return nil }
        var head = RoomHead(roomID: roomID, version: version, room: room, head: row)
        try timeline(of: room, from: .zero, to: row.lastPosition.next, reverse: true) {
            head.clock.observe($0.event)
            return false
        }
        try loadState(RoomHead.pinnedSlots + slots, in: &head)
        return head
    }

    /// Loads the given state slots into a head, unless they are already loaded.
    func loadState(_ slots: [StateSlot], in head: inout RoomHead) throws {
        for slot in slots where !head.isLoaded(slot) {
            let key = keys.currentState(head.number, ByteString(slot.type), ByteString(slot.key))
            head.load(slot, try self[key]?.event)
        }
    }
}

extension Decider {
    /// Returns a room's head from the cache or the state store, with `slots` loaded.
    mutating func head(_ roomID: RoomID, loading slots: [StateSlot] = []) throws -> RoomHead? {
        uses += 1
        // Removing the head from the dictionary while it changes avoids a copy-on-write.
        guard
            var head = try rooms.removeValue(forKey: roomID)
                ?? rows.roomHead(roomID, loading: slots)
        else { return nil }
        head.lastUse = uses
        defer { rooms[roomID] = head }
        try rows.loadState(slots, in: &head)
        return head
    }

    /// Returns a room's cached head without loading anything.
    package func cachedRoom(_ roomID: RoomID) -> RoomHead? { rooms[roomID] }

    /// Returns a room's head with the memberships of `members` loaded.
    mutating func head(_ roomID: RoomID, members: [UserID]) throws -> RoomHead? {
        try head(roomID, loading: members.map { StateSlot("m.room.member", $0.raw) })
    }

    /// Evicts the less recently used half of the heads that have no changes after `index`, if the
    /// cache is too large.
    mutating func evictRooms(upTo index: LogIndex) {
        guard rooms.count > Self.roomsMax || passes % 64 == 0 && exceedsMemoryLimit else { return }
        let idle = rooms.values.lazy.filter { $0.lastIndex <= index }.map(\.lastUse).sorted()
        guard !idle.isEmpty else { return }
        let middle = idle[idle.count / 2]
        rooms = rooms.filter { $0.value.lastIndex > index || $0.value.lastUse > middle }
    }

    private var exceedsMemoryLimit: Bool {
        rooms.values.reduce(0) { $0 + $1.bytesHeld } > Self.roomBytesMax
    }

    /// Looks up an event of the room among the in-flight events and in the state store.
    func findEvent(_ eventID: EventID, in roomID: RoomID) throws -> InFlightEvent? {
        if let known = inFlightEvents[eventID] {
            return known.roomID == roomID ? known : nil
        }
        guard let room = try rows.room(roomID), let event = try rows.event(eventID, in: room)?.event
        else { return nil }
        return InFlightEvent(event, in: roomID, at: .zero)
    }
}

/// The properties of an event that commands need, available even before the event has been applied.
struct InFlightEvent: Sendable {
    var roomID: RoomID
    var sender: UserID
    var slot: StateSlot?
    var index: LogIndex
    var isRelated: Bool
    /// The event that this event edits.
    var replaces: EventID?
    var isRedacted: Bool
    var redacts: EventID?
    /// The event's annotation. It is set only for events that are in flight.
    var annotation: Annotation?

    init(_ event: StoredEvent, in roomID: RoomID, at index: LogIndex) {
        self.roomID = roomID
        sender = event.sender
        slot = event.stateKey.map { StateSlot(event.type.raw, $0.raw) }
        self.index = index
        isRelated = event.relation != nil
        let isEdit = event.stateKey == nil && event.relation?.kind == Relation.replacement
        replaces = isEdit ? event.relation?.eventID : nil
        isRedacted = event.redactedBy != nil
        redacts = event.redacts
    }
}
