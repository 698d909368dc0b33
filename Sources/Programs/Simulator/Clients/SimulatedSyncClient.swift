import MatrixModel
import Primitives
import Sync

/// The `/sync` client of one device, which accumulates the room events from successive responses.
struct SimulatedSyncClient {
    /// The events of one room in the order of receipt.
    struct ReceivedTimeline {
        private(set) var events: [EventID] = []
        private var known: Set<EventID> = []
        /// The positions in `events` at which the server reported a limited timeline.
        private(set) var gaps: Set<Int> = []

        func knows(_ event: EventID) -> Bool { known.contains(event) }

        fileprivate func overlaps(_ timeline: JSONView) -> Bool {
            Self.events(in: timeline).contains(where: knows)
        }

        private static func events(in timeline: JSONView) -> [EventID] {
            let ids = timeline["events"]?.elements.compactMap { $0["event_id"]?.string } ?? []
            return ids.map(EventID.init(trusted:))
        }

        fileprivate mutating func add(_ timeline: JSONView) throws(Violation) {
            if timeline["limited"]?.bool == true { gaps.insert(events.count) }
            for event in Self.events(in: timeline) {
                guard known.insert(event).inserted else {
                    throw Violation("sync repeats no events", "event \(event) was returned twice")
                }
                events.append(event)
            }
        }
    }

    /// The node that the client polls.
    var node: Int
    /// The number of the current poll. Responses to abandoned polls are ignored.
    private(set) var poll: UInt64 = 0
    private(set) var since: String?
    private(set) var rooms: [RoomID: ReceivedTimeline] = [:]
    /// The rooms that may be sent in full once more, because a token has withdrawn recent joins.
    /// Only a node that is cut off from the account's partition issues such a token.
    private var withdrawnRooms: Set<RoomID> = []
    private(set) var ownWrites = OwnWrites()
    private(set) var e2eeInbox = E2EEInbox()
    /// The users who are typing, by room. A user remains listed until a response removes the user.
    private(set) var typists: [RoomID: [UserID]] = [:]
    /// The nodes that the client has polled.
    private(set) var servers: Set<Int> = []
    /// The tokens in spite of which the client received an initial sync.
    private(set) var resetTokens: [String] = []

    init(node: Int) { self.node = node }

    mutating func beginPoll(at time: UInt64) -> UInt64 {
        poll += 1
        servers.insert(node)
        ownWrites.beginPoll(at: time)
        return poll
    }

    /// Records a write that was acknowledged to the device's user.
    mutating func add(_ write: OwnWrites.Write, began: UInt64, origin: OwnWrites.Origin) {
        ownWrites.add(write, began: began, origin: origin, rooms)
    }

    /// Stops expecting the earlier writes, which may have been lost with a region.
    mutating func forgetOwnWrites() { ownWrites.forgetUnseen() }

    /// Processes a `/sync` response body.
    mutating func receive(_ body: [UInt8], at time: UInt64) throws {
        let response = try JSONDocument(parsing: body).root
        // No client changes its push rules, so only an initial sync contains them.
        let items = response["account_data"]?["events"]?.elements
        let isFirst =
            since == nil || items?.contains { $0["type"]?.string == "m.push_rules" } == true
        if isFirst, let since { (rooms, typists, resetTokens) = ([:], [:], resetTokens + [since]) }
        for room in response["rooms"]?["leave"]?.members.map({ RoomID(trusted: $0.key) }) ?? [] {
            (rooms[room], typists[room]) = (nil, nil)
        }
        if let joined = response["rooms"]?["join"] {
            for member in joined.members {
                let room = RoomID(trusted: member.key)
                receiveTyping(member.value["ephemeral"]?["events"], in: room)
                guard let timeline = member.value["timeline"] else { continue }
                if withdrawnRooms.remove(room) != nil, rooms[room]?.overlaps(timeline) == true {
                    rooms[room] = nil
                }
                try rooms[room, default: ReceivedTimeline()].add(timeline)
            }
        }
        ownWrites.receive(response, at: time)
        try e2eeInbox.receive(response, isFirst: isFirst, at: time)
        let next = response["next_batch"]?.string
        if let old = since.flatMap({ StreamToken($0) }),
            let new = next.flatMap({ StreamToken($0) }),
            new.positions.contains(where: {
                $0.roomsUntil ?? new.account < old.roomsUntil($0.partition)
            })
        {
            withdrawnRooms = Set(rooms.keys)
        }
        since = next
    }

    private mutating func receiveTyping(_ events: JSONView?, in room: RoomID) {
        let typing = events?.elements.first { $0["type"]?.string == "m.typing" }
        guard let typing else { return }
        let users = typing["content"]?["user_ids"]?.elements.compactMap { $0.string } ?? []
        typists[room] = users.isEmpty ? nil : users.map(UserID.init(trusted:))
    }

    /// Compares the events received for a room with its complete timeline.
    ///
    /// - Parameter expired: The events that may have expired before the client received them.
    func check(
        _ room: RoomID,
        against timeline: [EventID],
        expired: Set<EventID>
    ) throws(Violation) {
        guard let received = rooms[room] else {
            throw Violation("sync omits no events", "no sync response included \(room)")
        }
        var positions: [EventID: Int] = [:]
        for (position, event) in timeline.enumerated() { positions[event] = position }
        var next: Int?
        for (number, event) in received.events.enumerated() {
            guard let position = positions[event] else {
                throw Violation("sync returns only stored events", "\(event) is not in \(room)")
            }
            if let next,
                position < next
                    || !received.gaps.contains(number)
                        && !timeline[next..<position].allSatisfy(expired.contains)
            {
                throw Violation(
                    "sync omits no events",
                    "expected event \(next) of \(room), but received event \(position)"
                )
            }
            next = position + 1
        }
        guard let end = next, timeline[end...].allSatisfy(expired.contains) else {
            throw Violation(
                "sync omits no events",
                "sync returned only \(next ?? 0) of \(timeline.count) events in \(room)"
            )
        }
    }
}
