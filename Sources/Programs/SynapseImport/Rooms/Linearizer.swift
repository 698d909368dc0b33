import MatrixModel
import Primitives

/// A converter from a room's event graph to a timeline in which the last state event wins.
///
/// Concurrent requests fork a room even on a single server. Synapse records the results of its
/// state resolution in `current_state_delta_stream`, so this type replays these *deltas* beside the
/// events. It omits a state event that did not become current, and inserts a corrective event where
/// Synapse restored or removed state. Its memory is proportional to the room's state.
final class Linearizer {
    /// The value of a slot at the current end of the timeline.
    private struct Entry {
        /// Synapse's ID of the event that supplied the content.
        let origin: EventID
        let sender: UserID
        let membership: String?
    }

    private static let createSlot = StateSlot("m.room.create")
    private static let correction =
        "The event was added to apply the result of Synapse's state resolution."

    private let source: Source
    private let events: EventReader
    private let timeline: TimelineWriter
    private let deltas: any Cursor
    private var nextDelta: Row?
    private var state: [StateSlot: Entry] = [:]
    /// The coming events that become current, or nil while there are no deltas. Synapse records
    /// deltas only while a local user is in the room.
    private var winners: Set<EventID>?
    /// Whether the deltas began with the whole state. Rooms from before 2017 are older than them.
    private var hasAllDeltas = false
    /// The stream positions in which state resolution undid the joins of a user.
    private var revokedJoins: [StateSlot: [Range<Int64>]] = [:]
    private var insertedCount = 0

    init(_ source: Source, events: EventReader, timeline: TimelineWriter) throws {
        (self.source, self.events, self.timeline) = (source, events, timeline)
        let query = """
            SELECT d.stream_id, d.type, d.state_key, d.event_id, e.stream_ordering
            FROM current_state_delta_stream d LEFT JOIN events e ON e.event_id = d.event_id
            WHERE d.room_id = $1 ORDER BY d.stream_id
            """
        deltas = try source.database.cursor(query, events.room.raw)
        nextDelta = try deltas.next()
    }

    /// Writes all events, and throws unless they result in Synapse's current state.
    func write(startingWith create: Event) throws {
        try findRevokedJoins()
        record(create)
        try timeline.begin(with: create)
        try events.forEach { event in
            try applyDeltas(upTo: event.order)
            if event.id != create.id { try handle(event) }
        }
        try applyDeltas(upTo: .max)
        try checkFinalState()
        try timeline.flush()
        if events.currentState.isEmpty { try closeAbandonedRoom() }
        for (slot, entry) in state.sorted(by: { $0.key < $1.key })
        where ["join", "invite", "knock"].contains(entry.membership)
            && !source.isLocal(UserID(trusted: slot.key))
        {
            try remove(slot, reason: "The event was added to remove a remote user from the room.")
        }
        try timeline.finish()
    }

    private func handle(_ event: Event) throws {
        var event = event
        if let slot = event.slot {
            let wins = winners == nil ? event.omission == nil : winners?.remove(event.id) != nil
            if wins { record(event) }
            let isRevoked = revokedJoins[slot]?.contains { $0 ~= event.order } ?? false
            if event.omission == nil, !wins || (isRevoked && event.membership == "join") {
                event.omission = "Synapse's state resolution discarded the state event."
            }
        }
        try timeline.append(event)
    }

    /// A join that was current only for a moment would still let the user read the earlier history.
    private func findRevokedJoins() throws {
        let query = """
            SELECT d.type, d.state_key, d.stream_id, e.stream_ordering
            FROM current_state_delta_stream d LEFT JOIN events e ON e.event_id = d.event_id
            LEFT JOIN room_memberships m ON m.event_id = d.event_id
            WHERE d.room_id = $1 AND d.type = 'm.room.member' AND d.prev_event_id IS NOT NULL
            AND (d.event_id IS NULL OR (e.stream_ordering < d.stream_id AND m.membership <> 'join'))
            AND d.stream_id NOT IN (SELECT stream_id FROM current_state_delta_stream
                WHERE room_id = $1 AND type = 'm.room.create')
            AND NOT EXISTS (SELECT 1 FROM current_state_events c WHERE c.room_id = $1
                AND c.type = d.type AND c.state_key = d.state_key AND c.membership = 'join')
            """
        try source.database.forEach(query, events.room.raw) { row in
            let (start, end) = (
                row.integer("stream_ordering") ?? .min, row.integer("stream_id") ?? .max
            )
            revokedJoins[row.slot, default: []].append(start..<end)
        }
    }

    /// Synapse stores events in batches. The deltas of a batch have the position of its first event.
    private func applyDeltas(upTo order: Int64) throws {
        while let position = nextDelta?.integer("stream_id"), position <= order {
            var batch: [StateSlot: Row] = [:]
            while let delta = nextDelta, delta.integer("stream_id") == position {
                batch[delta.slot] = delta
                nextDelta = try deltas.next()
            }
            var slots = Set(batch.keys)
            if let create = batch[Self.createSlot] {
                // Synapse deletes the whole state when the last local user leaves, and inserts the
                // whole state when the first one joins.
                winners = nil
                guard create.bytes("event_id") != nil else { continue }
                hasAllDeltas = true
                slots.formUnion(state.keys)
            }
            winners = winners ?? []
            for slot in slots.sorted() {
                if let delta = batch[slot], delta.integer("stream_ordering") ?? .min >= position {
                    winners?.insert(delta.id("event_id"))
                } else {
                    try correct(slot, to: batch[slot].flatMap { EventID($0["event_id"]) })
                }
            }
        }
    }

    private func checkFinalState() throws {
        guard !events.currentState.isEmpty else { return try correctAbandonedRoom() }
        for slot in Set(state.keys).union(events.currentState.keys).sorted()
        where state[slot]?.origin != events.currentState[slot] {
            guard !hasAllDeltas else {
                throw events.inconsistency(
                    "Its history does not result in the current state in current_state_events"
                )
            }
            try correct(slot, to: events.currentState[slot])
        }
    }

    /// Of a room without local members, Synapse keeps only the last memberships of local users.
    private func correctAbandonedRoom() throws {
        var memberships: [StateSlot: EventID] = [:]
        try source.database.forEach(
            "SELECT * FROM local_current_membership WHERE room_id = $1",
            events.room.raw
        ) {
            memberships[StateSlot("m.room.member", $0["user_id"])] = $0.id("event_id") as EventID
        }
        for slot in state.keys.sorted()
        where slot.type == "m.room.member" && source.isLocal(UserID(trusted: slot.key)) {
            try correct(slot, to: memberships[slot])
        }
    }

    /// Synapse lets nobody join or preview a room without members, but Warbler follows its state.
    private func closeAbandonedRoom() throws {
        let reason = "The event was added to close a room that all members have left."
        for slot in state.keys.sorted() where state[slot]?.membership == "invite" {
            try remove(slot, reason: reason)
        }
        let rules = [
            ("m.room.join_rules", "join_rule", ["invite"]),
            ("m.room.history_visibility", "history_visibility", ["joined", "invited", "shared"]),
        ]
        for (type, key, closed) in rules {
            guard let entry = state[StateSlot(type)],
                !closed.contains(try events.event(entry.origin).text(key) ?? "")
            else { continue }
            let content: JSONValue = [key: .string(closed[0])]
            try insert(
                content.serialized(),
                in: StateSlot(type),
                sender: entry.sender,
                reason: reason
            )
        }
    }

    private func correct(_ slot: StateSlot, to winner: EventID?) throws {
        guard state[slot]?.origin != winner else { return }
        guard let winner else { return try remove(slot, reason: Self.correction) }
        let event = try events.event(winner)
        record(event)
        try insert(event.content, in: slot, sender: event.sender, reason: Self.correction)
    }

    private func remove(_ slot: StateSlot, reason: String) throws {
        guard let entry = state.removeValue(forKey: slot) else { return }
        let content: JSONValue = entry.membership == nil ? [:] : ["membership": "leave"]
        try insert(content.serialized(), in: slot, sender: entry.sender, reason: reason)
    }

    private func record(_ event: Event) {
        guard let slot = event.slot else { return }
        state[slot] = Entry(origin: event.id, sender: event.sender, membership: event.membership)
    }

    private func insert(
        _ content: [UInt8],
        in slot: StateSlot,
        sender: UserID,
        reason: String
    ) throws {
        insertedCount += 1
        let name = "\(events.room) \(insertedCount)"
        let event = Event(
            insertedAs: name,
            in: slot,
            sender: sender,
            content: content,
            reason: reason
        )
        // The report already lists the original of an event that cannot be imported.
        if event.defect == nil { try timeline.hold(event, in: slot) }
    }
}
