import ArchiveFormat
import MatrixModel
import Primitives

/// The writer of one room's events and receipts, and of the notes about them.
final class TimelineWriter {
    static let purged =
        "The event is outside Synapse's timeline, for example after a history purge."

    private let source: Source
    private let room: RoomID
    private let archive: ArchiveWriter
    /// The state that must precede the next event of Synapse's timeline.
    private var held: [StateSlot: Event] = [:]
    private var buffer = ReorderBuffer()
    private var visibility: VisibilityGuard
    private var last: (id: EventID?, order: Int64, timestamp: Int64) = (nil, 0, 0)
    private var isPublic = false
    private var eventsWithReceipts: Set<EventID> = []
    /// For each event with a receipt, the last written event up to that event.
    private var receiptTargets: [EventID: EventID] = [:]

    init(_ source: Source, events: EventReader, creator: UserID, archive: ArchiveWriter) throws {
        (self.source, self.room, self.archive) = (source, events.room, archive)
        visibility = VisibilityGuard(source, events: events, creator: creator)
        try source.database.forEach(
            "SELECT event_id FROM receipts_linearized WHERE room_id = $1",
            room.raw
        ) {
            eventsWithReceipts.insert($0.id("event_id"))
        }
    }

    func begin(with create: Event) throws { try write(create) }

    /// Writes an event, or a note that says why it is omitted.
    func append(_ event: Event) throws {
        if event.omission == nil {
            if event.isOutlier, let slot = event.slot { return try hold(event, in: slot) }
            try flush()
        }
        try enqueue(event)
    }

    /// Delays a state event that is not in Synapse's timeline. Only the last such event of a slot
    /// is written, so purged values do not reappear.
    func hold(_ event: Event, in slot: StateSlot) throws {
        if let replaced = held.updateValue(event, forKey: slot), replaced.isOutlier {
            try omit(replaced, Self.purged)
        }
    }

    /// Writes the delayed state, starting with the history visibility that protects the rest.
    func flush() throws {
        guard !held.isEmpty else { return }
        if let event = held.removeValue(forKey: StateSlot("m.room.history_visibility")) {
            try enqueue(event)
        }
        try held.values.sorted { ($0.order, $0.id) < ($1.order, $1.id) }.forEach(enqueue)
        held = [:]
    }

    /// Writes the remaining events.
    func finish() throws {
        try flush()
        try buffer.remove(keeping: 0).forEach(write)
        try visibility.finish().forEach(add)
    }

    func writeReceipts(of users: Set<UserID>) throws {
        let query = "SELECT * FROM receipts_linearized WHERE room_id = $1 ORDER BY stream_id"
        try source.database.forEach(query, room.raw) { row in
            let subject = "\(row["user_id"]) \(room)"
            let original: EventID = row.id("event_id")
            guard let target = receiptTargets[original], users.contains(row.id("user_id")),
                ["m.read", "m.read.private"].contains(row["receipt_type"])
            else {
                return try archive.addNote(
                    .omitted,
                    "The receipt has a remote user, a deleted event or an unknown type.",
                    subject: subject
                )
            }
            if target != original {
                try archive.addNote(
                    .changed,
                    "The receipt for an omitted event moved to the preceding event.",
                    subject: subject
                )
            }
            try archive.add(
                .receipt,
                [
                    "user_id": row.string("user_id"), "type": row.string("receipt_type"),
                    "event_id": .string(target.raw), "thread_id": row.string("thread_id"),
                    "ts": .integer(row.json("data")?["ts"]?.integer ?? 0),
                ]
            )
        }
    }

    private func enqueue(_ event: Event) throws { try buffer.add(event).forEach(write) }

    private func omit(_ event: Event, _ reason: String) throws {
        try archive.addNote(.omitted, reason, subject: event.id.raw)
        if eventsWithReceipts.contains(event.id) { receiptTargets[event.id] = last.id }
    }

    private func write(_ event: Event) throws { try visibility.protect(event).forEach(add) }

    private func add(_ event: Event) throws {
        if let reason = event.omission { return try omit(event, reason) }
        guard !isPublic || event.slot != nil || event.type != "m.call.invite" else {
            return try omit(event, "Synapse hides call invitations in public rooms.")
        }
        let claimed = event.timestamp ?? last.timestamp
        last = (
            event.id, max(last.order, event.order), min(max(claimed, 0), source.nowMilliseconds)
        )
        try archive.add(.event) { writer in
            writer.member("event_id", event.id)
            writer.member("type", event.type)
            if let slot = event.slot { writer.member("state_key", slot.key) }
            writer.member("sender", event.sender)
            writer.member("origin_server_ts", last.timestamp)
            writer.member("content", raw: event.content)
            if let target = event.redacts { writer.member("redacts", target) }
            writer.member("order", last.order)
        }
        if eventsWithReceipts.contains(event.id) { receiptTargets[event.id] = event.id }
        if event.slot == StateSlot("m.room.join_rules") {
            isPublic = event.text("join_rule") == "public"
        }

        var changes = event.changes
        if event.isOutlier {
            changes.append("Room state from before the available history appears in the timeline.")
        }
        if claimed != last.timestamp {
            changes.append("A timestamp in the future or before 1970 was corrected.")
        }
        for change in changes { try archive.addNote(.changed, change, subject: event.id.raw) }
    }
}
