package import MatrixModel
package import Primitives

/// An item of account data: a type and its content, which is a JSON object.
package struct AccountDataItem: Hashable, Sendable {
    package var type: ByteString
    package var content: [UInt8]
    package init(type: ByteString, content: [UInt8]) {
        self.type = type
        self.content = content
    }

    func write(into writer: inout JSONWriter) {
        writer.object { writer in
            writer.key("content")
            writer.raw(content)
            writer.member("type", type)
        }
    }
}

/// The data of one room in a sync response, ready to be serialised and independent of how it was
/// fetched.
package struct RoomSection: Sendable {
    package var roomID: RoomID
    package var timeline: [EventExtras] = []
    package var isLimited = false
    package var previousBatch: String
    /// The state that accompanies the timeline, in full or as a delta.
    package var state: [EventExtras] = []
    package let form: StateForm
    package var ephemeral: [[UInt8]] = []
    package var accountData: [AccountDataItem] = []
    package var summary: RoomSummary?
    package var unread: UnreadCounts?
    package var countsThreads = false

    package init(roomID: RoomID, previousBatch: String, form: StateForm) {
        self.roomID = roomID
        self.previousBatch = previousBatch
        self.form = form
    }

    /// Whether the section has no updates. Unread counts alone do not end a long poll.
    package var isEmpty: Bool {
        timeline.isEmpty && state.isEmpty && ephemeral.isEmpty && accountData.isEmpty
            && summary == nil && !isLimited
    }
}

extension RoomSection {
    /// Writes the section for `rooms.join`.
    package func writeJoined(into writer: inout JSONWriter, now: WallTime) {
        writer.key(roomID)
        writer.beginObject()
        writeAccountData(into: &writer)
        writer.key("ephemeral")
        writer.beginObject()
        writer.key("events")
        writer.beginArray()
        for event in ephemeral { writer.raw(event) }
        writer.endArray()
        writer.endObject()
        writeState(into: &writer, now: now)
        if let summary { write(summary, into: &writer) }
        writeTimeline(into: &writer, now: now)
        if let unread { write(unread, into: &writer) }
        writer.endObject()
    }

    /// Writes the section for `rooms.leave`.
    package func writeLeft(into writer: inout JSONWriter, now: WallTime) {
        writer.key(roomID)
        writer.beginObject()
        writeAccountData(into: &writer)
        writeState(into: &writer, now: now)
        writeTimeline(into: &writer, now: now)
        writer.endObject()
    }

    private func writeAccountData(into writer: inout JSONWriter) {
        writer.key("account_data")
        writer.beginObject()
        writeEvents(accountData, into: &writer)
        writer.endObject()
    }

    private func writeState(into writer: inout JSONWriter, now: WallTime) {
        writer.key(form.name)
        writer.beginObject()
        writer.key("events")
        writer.beginArray()
        writer.reserve(state.reduce(0) { $0 + $1.event.members.count + 3 })
        for event in state { event.writeState(into: &writer, roomID: nil, now: now) }
        writer.endArray()
        writer.endObject()
    }

    private func writeTimeline(into writer: inout JSONWriter, now: WallTime) {
        writer.key("timeline")
        writer.beginObject()
        writer.key("events")
        writer.beginArray()
        for event in timeline { event.write(into: &writer, roomID: nil, now: now) }
        writer.endArray()
        writer.member("limited", isLimited)
        writer.member("prev_batch", previousBatch)
        writer.endObject()
    }

    private func write(_ summary: RoomSummary, into writer: inout JSONWriter) {
        writer.key("summary")
        writer.beginObject()
        if let heroes = summary.heroes {
            writer.key("m.heroes")
            writer.beginArray()
            for hero in heroes { writer.string(hero) }
            writer.endArray()
        }
        writer.member("m.invited_member_count", summary.invited)
        writer.member("m.joined_member_count", summary.joined)
        writer.endObject()
    }

    private func write(_ unread: UnreadCounts, into writer: inout JSONWriter) {
        writer.key("unread_notifications")
        write(countsThreads ? unread.main : unread.total, into: &writer)
        guard countsThreads else { return }
        writer.key("unread_thread_notifications")
        writer.beginObject()
        for (root, count) in unread.threads.sorted(by: { $0.key < $1.key }) {
            writer.key(root)
            write(count, into: &writer)
        }
        writer.endObject()
    }

    private func write(_ count: UnreadCounts.Count, into writer: inout JSONWriter) {
        writer.beginObject()
        writer.member("highlight_count", count.highlights)
        writer.member("notification_count", count.notifications)
        writer.endObject()
    }
}

/// Writes `"events": [ {content, type} … ]`.
private func writeEvents(_ items: [AccountDataItem], into writer: inout JSONWriter) {
    writer.key("events")
    writer.beginArray()
    for item in items { item.write(into: &writer) }
    writer.endArray()
}

/// The stripped state of a room to which the user is invited or on which the user has knocked.
package struct StrippedRoom: Sendable {
    package var roomID: RoomID
    package var events: [RenderedEvent]
    package init(roomID: RoomID, events: [RenderedEvent]) {
        self.roomID = roomID
        self.events = events
    }

    fileprivate func write(_ name: StaticString, into writer: inout JSONWriter) {
        writer.key(roomID)
        writer.beginObject()
        writer.key(name)
        writer.beginObject()
        writer.key("events")
        writer.beginArray()
        for event in events { event.writeStripped(into: &writer) }
        writer.endArray()
        writer.endObject()
        writer.endObject()
    }
}

/// A builder that serialises a `/sync` response room by room, so that only one room's events are
/// held in addition to the output. Rooms must be added in the order joined, left, invited, knocked.
package struct SyncBody: Sendable {
    private enum Part: Int, Comparable {
        case none, join, leave, invite, knock, afterRooms
        static func < (a: Part, b: Part) -> Bool { a.rawValue < b.rawValue }
    }

    private var writer: JSONWriter
    private var part = Part.none
    private let now: WallTime
    /// Bytes written so far.
    package var byteCount: Int { writer.bytes.count }
    /// Whether the response has no updates yet that would end a long poll.
    package private(set) var isEmpty = true

    /// - Parameter now: The current time, used for the `age` of events.
    package init(now: WallTime, reserving capacity: Int = 1_024) {
        writer = JSONWriter(reserving: capacity)
        self.now = now
        writer.beginObject()
    }

    /// Adds global account data. Call this before adding any room.
    package mutating func add(_ items: [AccountDataItem]) {
        precondition(part == .none, "account data was written after the rooms")
        guard !items.isEmpty else { return }
        isEmpty = false
        writer.key("account_data")
        writer.beginObject()
        writeEvents(items, into: &writer)
        writer.endObject()
    }

    /// Adds presence events. Call this after adding all rooms.
    ///
    /// - Parameter events: JSON objects that are separated by commas.
    /// - Parameter endsLongPoll: Whether the events count as an update that ends a long poll.
    package mutating func add(presence events: [UInt8], endsLongPoll: Bool) {
        closeRooms()
        guard !events.isEmpty else { return }
        if endsLongPoll { isEmpty = false }
        // The extra space is for the token, which would otherwise cause another copy.
        writer.reserve(events.count + 512)
        writer.key("presence")
        writer.beginObject()
        writer.key("events")
        writer.beginArray()
        writer.raw(events)
        writer.endArray()
        writer.endObject()
    }

    package mutating func addJoined(_ room: RoomSection) {
        open(.join, "join")
        room.writeJoined(into: &writer, now: now)
    }

    package mutating func addLeft(_ room: RoomSection) {
        open(.leave, "leave")
        room.writeLeft(into: &writer, now: now)
    }

    package mutating func addInvited(_ room: StrippedRoom) {
        open(.invite, "invite")
        room.write("invite_state", into: &writer)
    }

    package mutating func addKnocked(_ room: StrippedRoom) {
        open(.knock, "knock")
        room.write("knock_state", into: &writer)
    }

    private mutating func open(_ next: Part, _ name: StaticString) {
        isEmpty = false
        guard next != part else { return }
        precondition(next > part, "the room sections were written out of order")
        if part == .none {
            writer.key("rooms")
            writer.beginObject()
        } else {
            writer.endObject()
        }
        part = next
        writer.key(name)
        writer.beginObject()
    }

    private mutating func closeRooms() {
        if part != .none, part != .afterRooms {
            writer.endObject()
            writer.endObject()
        }
        part = .afterRooms
    }

    /// Returns the complete response. Call this once. It is not `consuming`, because the compiler
    /// then copies the whole body.
    package mutating func finish(nextBatch: String, _ device: DeviceSection) -> [UInt8] {
        closeRooms()
        device.write(into: &writer)
        writer.member("next_batch", nextBatch)
        writer.endObject()
        return writer.finish()
    }
}
