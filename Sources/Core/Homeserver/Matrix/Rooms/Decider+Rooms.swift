import Keyspace
package import MatrixModel
import MatrixRules
import Primitives
import Projections

extension StateReader {
    /// The room as its leader sees it when it decides, knowing what rules it and what `slots` hold.
    package func roomHead(_ roomID: RoomID, knowing slots: [StateSlot] = []) throws -> RoomHead? {
        guard let room = try room(roomID), let row = try head(room),
            let version = RoomVersion(rawValue: room.version)
        else { return nil }
        var head = RoomHead(roomID: roomID, version: version, room: room, head: row)
        try recall(RoomHead.rulingSlots + slots, in: &head)
        return head
    }

    /// Reads what a head does not know yet of these.
    func recall(_ slots: [StateSlot], in head: inout RoomHead) throws {
        for slot in slots where !head.knows(slot) {
            let key = keys.currentState(head.number, ByteString(slot.type), ByteString(slot.key))
            head.learn(slot, try self[key]?.event)
        }
    }
}

extension Decider {
    /// The room's head in memory, or from its rows, knowing what `slots` hold.
    mutating func head(_ roomID: RoomID, knowing slots: [StateSlot] = []) throws -> RoomHead? {
        uses += 1
        // Taken out while it changes: a copy in the table would double it.
        guard
            var head = try rooms.removeValue(forKey: roomID)
                ?? rows.roomHead(roomID, knowing: slots)
        else { return nil }
        head.lastUse = uses
        defer { rooms[roomID] = head }
        try rows.recall(slots, in: &head)
        return head
    }

    /// What is held of a room, and nothing that was not asked for.
    package func heldRoom(_ roomID: RoomID) -> RoomHead? { rooms[roomID] }

    /// The same, knowing who is what in it.
    mutating func head(_ roomID: RoomID, members: [UserID]) throws -> RoomHead? {
        try head(roomID, knowing: members.map { StateSlot("m.room.member", $0.raw) })
    }

    /// Forgets rooms whose rows say all, if many are held: those first that were not used for longest.
    mutating func forgetRooms(upTo index: LogIndex) {
        guard rooms.count > Self.roomsMax || passes % 64 == 0 && isHoldingTooMuch else { return }
        let idle = rooms.values.lazy.filter { $0.lastIndex <= index }.map(\.lastUse).sorted()
        guard !idle.isEmpty else { return }
        let middle = idle[idle.count / 2]
        rooms = rooms.filter { $0.value.lastIndex > index || $0.value.lastUse > middle }
    }

    private var isHoldingTooMuch: Bool {
        rooms.values.reduce(0) { $0 + $1.bytesHeld } > Self.roomBytesMax
    }

    /// Who sent an event of the room, in its rows or under way, and which state key it set.
    func placed(_ eventID: EventID, in roomID: RoomID) throws -> EventUnderWay? {
        if let known = eventsUnderWay[eventID] {
            return known.roomID == roomID ? known : nil
        }
        guard let room = try rows.room(roomID), let event = try rows.event(eventID, in: room)?.event
        else { return nil }
        return EventUnderWay(event, in: roomID, at: .zero)
    }
}

/// What a command may ask of an event whose row is not there yet.
struct EventUnderWay: Sendable {
    var roomID: RoomID
    var sender: UserID
    var slot: StateSlot?
    var index: LogIndex
    var isRelated: Bool
    var redacts: EventID?
    /// Known of events under way only.
    var annotation: Annotation?

    init(_ event: StoredEvent, in roomID: RoomID, at index: LogIndex) {
        self.roomID = roomID
        sender = event.sender
        slot = event.stateKey.map { StateSlot(event.type.raw, $0.raw) }
        self.index = index
        isRelated = event.relation != nil
        redacts = event.redacts
    }
}
