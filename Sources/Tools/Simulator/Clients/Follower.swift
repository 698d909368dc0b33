import MatrixModel
import Primitives

/// What one device was told of the rooms it follows, by one `/sync` after the other.
struct Follower {
    /// A room's events as they came.
    struct Sight {
        private(set) var events: [EventID] = []
        private var known: Set<EventID> = []
        /// Where in `events` the server said that it left some out.
        private(set) var cuts: Set<Int> = []

        func knows(_ event: EventID) -> Bool { known.contains(event) }

        fileprivate mutating func add(_ timeline: JSONView) throws(Violation) {
            if timeline["limited"]?.bool == true { cuts.insert(events.count) }
            let ids = timeline["events"]?.elements.compactMap { $0["event_id"]?.string } ?? []
            for event in ids.map(EventID.init(trusted:)) {
                guard known.insert(event).inserted else {
                    throw Violation("a sync repeats nothing", "event \(event) came again")
                }
                events.append(event)
            }
        }
    }

    /// Which node it asks.
    var node: Int
    /// Counts its polls: answers to earlier ones that were given up count for nothing.
    private(set) var poll: UInt64 = 0
    private(set) var since: String?
    private(set) var rooms: [RoomID: Sight] = [:]
    private(set) var own = OwnWrites()
    private(set) var correspondence = Correspondence()
    /// Who types, by room, as far as it was told: until it hears otherwise, they go on.
    private(set) var typists: [RoomID: [UserID]] = [:]

    init(node: Int) { self.node = node }

    mutating func ask(at moment: UInt64) -> UInt64 {
        poll += 1
        own.ask(at: moment)
        return poll
    }

    /// Its user was told that something happened.
    mutating func add(_ write: OwnWrites.Write, began: UInt64) {
        own.add(write, began: began, rooms)
    }

    /// Takes in an answer.
    mutating func hear(_ body: [UInt8], at moment: UInt64) throws {
        let answer = try JSONDocument(parsing: body).root
        if let joined = answer["rooms"]?["join"] {
            for member in joined.members {
                let room = RoomID(trusted: member.key)
                hearTyping(member.value["ephemeral"]?["events"], in: room)
                guard let timeline = member.value["timeline"] else { continue }
                try rooms[room, default: Sight()].add(timeline)
            }
        }
        own.hear(answer, at: moment)
        try correspondence.hear(answer, isFirst: since == nil, at: moment)
        since = answer["next_batch"]?.string
    }

    private mutating func hearTyping(_ events: JSONView?, in room: RoomID) {
        let typing = events?.elements.first { $0["type"]?.string == "m.typing" }
        guard let typing else { return }
        let users = typing["content"]?["user_ids"]?.elements.compactMap { $0.string } ?? []
        typists[room] = users.isEmpty ? nil : users.map(UserID.init(trusted:))
    }

    /// Holds what was told of a room against its whole timeline.
    func check(_ room: RoomID, against timeline: [EventID]) throws(Violation) {
        guard let sight = rooms[room] else {
            throw Violation("a sync leaves nothing out", "nothing of \(room) was ever told")
        }
        var places: [EventID: Int] = [:]
        for (place, event) in timeline.enumerated() { places[event] = place }
        var next: Int?
        for (number, event) in sight.events.enumerated() {
            guard let place = places[event] else {
                throw Violation("a sync tells what is there", "\(event) is not in \(room)")
            }
            if let next, place != next, !(place > next && sight.cuts.contains(number)) {
                throw Violation(
                    "a sync leaves nothing out",
                    "of \(room), event \(place) came where \(next) was next"
                )
            }
            next = place + 1
        }
        guard next == timeline.count else {
            throw Violation(
                "a sync leaves nothing out",
                "of \(room), \(next ?? 0) of \(timeline.count) events were told in the end"
            )
        }
    }
}
