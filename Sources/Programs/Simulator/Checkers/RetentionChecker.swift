import Homeserver
import MatrixModel
import Partitions
import Primitives

/// A model of every room's timeline, built from the committed entries. It checks that no event
/// expires early or under a legal hold.
struct RetentionChecker {
    struct Room {
        /// All events ever appended, including those that have expired.
        fileprivate(set) var events: [(position: StreamPosition, event: StoredEvent)] = []
        fileprivate(set) var isHeld = false
        fileprivate(set) var redacted: Set<EventID> = []
        /// The events that were redacted under the current hold.
        fileprivate(set) var preserved: Set<EventID> = []
    }

    private(set) var rooms: [RoomID: Room] = [:]
    private(set) var expired: Set<EventID> = []
    /// The send time before which a message may have expired by now.
    var cutoff = WallTime.zero

    func timeline(of room: RoomID) -> [EventID] { rooms[room]?.events.map(\.event.eventID) ?? [] }

    mutating func observe(_ entry: ApplyInput) throws(Violation) {
        var ordinal = 0
        for fact in entry.facts {
            switch fact {
            case .eventAppended(let fact):
                append(fact, at: StreamPosition(entry.index, ordinal))
                ordinal += 1
            case .legalHoldSet(let fact):
                rooms[fact.roomID]?.isHeld = fact.hold != nil
                if fact.hold == nil { rooms[fact.roomID]?.preserved = [] }
            case .eventsExpired(let fact): try expire(fact, at: entry.index)
            case .messagesExpired(let fact): try expire(fact.expired, at: entry.index)
            default: break
            }
        }
    }

    private mutating func append(_ fact: EventAppended, at position: StreamPosition) {
        var room = rooms.removeValue(forKey: fact.roomID) ?? Room()
        room.events.append((position, fact.event))
        if let target = fact.event.redacts, !expired.contains(target),
            room.redacted.insert(target).inserted, room.isHeld
        {
            room.preserved.insert(target)
        }
        rooms[fact.roomID] = room
    }

    private mutating func expire(_ fact: EventsExpired, at index: LogIndex) throws(Violation) {
        let room = rooms[fact.roomID] ?? Room()
        guard !room.isHeld else {
            throw Violation(
                "no event expires under a legal hold",
                "entry \(index) deletes events of \(fact.roomID)"
            )
        }
        for (position, event) in room.events where fact.positions.contains(position) {
            guard !event.isState, event.originServerTimestamp < cutoff else {
                throw Violation(
                    "no event expires early, and state events never expire",
                    "entry \(index) deletes the \(event.type) event \(event.eventID)"
                )
            }
            expired.insert(event.eventID)
        }
    }
}
