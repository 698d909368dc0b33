import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// Lists a user's notifications from all joined rooms, one page at a time.
extension ReadView {
    /// The budget of one page: bytes of content plus push rule work (`PushRuleSet.work`).
    private static var pageWorkMax: Int { 64 << 20 }

    /// Serves `GET /notifications`: the notifications in the user's joined rooms, newest first.
    /// Events are evaluated at read time against the user's current push rules.
    package func notifications(
        from: String?,
        limit: String?,
        only: String?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let limit = try pageLimit(limit)
            let end = try time(from)
            let wantsHighlights = only == "highlight"
            guard let reader = try pushUser(requester.userID) else {
                throw MatrixError.unknownToken()
            }
            var view = self
            view.unreadPool = UnreadBudget.Pool()
            var sources = try rooms(of: requester.userID).compactMap {
                try RoomNotificationCursor(
                    $0,
                    reader,
                    before: end,
                    onlyHighlights: wantsHighlights,
                    view
                )
            }
            var rowsLeft = settings.pageRowsMax
            var workLeft = Self.pageWorkMax
            var found = 0
            var writer = JSONWriter(reserving: 4_096)
            writer.beginObject()
            writer.key("notifications")
            writer.beginArray()
            // The next page starts before the oldest event that was examined.
            var next: WallTime?
            var queue = SourceQueue(sources.map(\.time))
            while let (time, latest) = queue.newest {
                let isFull = found >= limit || writer.bytes.count >= settings.pageBytesMax
                let isSpent = rowsLeft <= 0 || workLeft <= 0
                // Events with the same time stay on the same page.
                if isFull || isSpent, time != next { break }
                next = time
                rowsLeft -= 1
                if let (event, outcome) = try sources[latest].take(charging: &workLeft),
                    outcome.highlights || !wantsHighlights
                {
                    found += 1
                    try sources[latest].write(event, outcome, to: requester, into: &writer)
                }
                queue.advanceNewest(to: sources[latest].time)
            }
            for source in sources { service.caches.emptyRanges.keep(source.empty) }
            let isOver = queue.newest == nil
            writer.endArray()
            if let next, !isOver { writer.member("next_token", String(next.milliseconds)) }
            writer.endObject()
            return writer.finish()
        }
    }

    /// Parses a pagination token, which is the time before which the next page starts.
    private func time(_ token: String?) throws(MatrixError) -> WallTime? {
        guard let token, !token.isEmpty else { return nil }
        guard let time = UInt64(token) else {
            throw .invalidParam("Invalid pagination token")
        }
        return WallTime(milliseconds: time)
    }
}

/// The indexes of the rooms that have events left, ordered by the time of their next event.
private struct SourceQueue {
    typealias Entry = (time: WallTime, index: Int)

    /// Sorted, newest last.
    private var entries: [Entry]

    init(_ times: [WallTime?]) {
        entries = times.enumerated().compactMap { index, time in time.map { ($0, index) } }
        entries.sort(by: Self.isOlder)
    }

    var newest: Entry? { entries.last }

    /// Moves the newest room to the position of its next event, or removes it if `time` is nil.
    mutating func advanceNewest(to time: WallTime?) {
        guard let index = entries.popLast()?.index, let time else { return }
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if Self.isOlder(entries[middle], (time, index)) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        entries.insert((time, index), at: low)
    }

    private static func isOlder(_ a: Entry, _ b: Entry) -> Bool {
        (a.time, b.index) < (b.time, a.index)
    }
}

/// A cursor over one room's events, newest first, that finds the notifications for one user.
private struct RoomNotificationCursor {
    private let reader: PushUser
    private let access: RoomAccess
    private let view: ReadView
    private let room: PushRoom
    private let recipient: RoomRecipient
    /// The position from which the user's current membership starts.
    private let start: StreamPosition
    private var event: RenderedEvent?
    /// Loaded for the room's first notification and reused for the others.
    private var read: ReadPositions?
    /// The ranges without a highlight, if the cursor may skip them.
    private(set) var empty: EmptyRanges?

    /// The timeline time of the next event, or nil if there is none.
    var time: WallTime? { event?.timelineTime }

    init?(
        _ roomID: RoomID,
        _ reader: PushUser,
        before time: WallTime?,
        onlyHighlights: Bool,
        _ view: ReadView
    ) throws {
        let subject = EmptyRangeCache.Subject.highlights(
            reader.userID,
            preferences: reader.preferences.version
        )
        let known =
            onlyHighlights
            ? view.service.caches.emptyRanges.ranges(without: subject, in: roomID, view) : nil
        guard known?.coversRoom != true, let rows = try view.rows(of: roomID),
            let head = try rows.reader.head(rows.room)
        else {
            return nil
        }
        self.reader = reader
        self.view = view
        access = try RoomAccess(rows, userID: reader.userID, in: view)
        let context = try view.service.caches.unread.room(rows, head)
        room = context.push
        recipient = RoomRecipient(reader.userID, reader.preferences.rules, in: rows)
        let before = access.memberships.last { $0.value != .join } ?? access.memberships.first
        start = StreamPosition(before?.position ?? 0)
        // No default rule that highlights depends on the number of members.
        let members = reader.preferences.areDefaults ? 0 : UInt64(room.memberCount)
        let membership = access.memberships.last?.position ?? 0
        empty = known
        empty?.require(context: [context.power, membership, members])
        empty?.insert(from: .zero, to: start)
        let end = view.end(of: rows)
        try advance(below: try time.map { try rows.boundary(of: $0, before: end) } ?? end)
    }

    private var rows: RoomRows { access.rows }

    private mutating func advance(below position: StreamPosition) throws {
        event = nil
        var next: RenderedEvent?
        let rows = rows
        try empty.scan(from: start, to: position, reverse: true) { gap, report in
            try rows.timeline(from: gap.lowerBound, to: gap.upperBound, reverse: true) { scanned in
                next = try scanned.render()
                // The event counts as a hit until `take` has evaluated it.
                report(scanned.position, true)
                return false
            }
            return next == nil
        }
        event = next
    }

    /// Returns the next event if it notified the user, and subtracts its cost from `workLeft`.
    mutating func take(charging workLeft: inout Int) throws -> (RenderedEvent, PushOutcome)? {
        guard let event else { return nil }
        workLeft -= event.content.count + UnreadBudget.parsingWork(bytes: event.content.count)
        let position = StreamPosition(event.position)
        try advance(below: position)
        let outcome = try evaluate(event, charging: &workLeft)
        if outcome?.highlights != true { empty?.insert(from: position, to: position.next) }
        return outcome.map { (event, $0) }
    }

    /// Returns nil unless the event notified the user.
    private func evaluate(
        _ event: RenderedEvent,
        charging workLeft: inout Int
    ) throws -> PushOutcome? {
        guard event.sender != reader.userID, event.redactedBy == nil, access.permits(event),
            !reader.preferences.ignored.contains(event.sender),
            let parsed = view.service.caches.unread.events.parsed(event, in: rows)
        else { return nil }
        if !reader.preferences.areDefaults {
            workLeft -= reader.preferences.rules.work(for: parsed)
        }
        let outcome = try recipient.evaluate(parsed, at: event.position, in: room)
        return outcome.notifies ? outcome : nil
    }

    mutating func write(
        _ event: RenderedEvent,
        _ outcome: PushOutcome,
        to requester: Requester,
        into writer: inout JSONWriter
    ) throws {
        writer.beginObject()
        writer.key("actions")
        writer.beginArray()
        writer.string("notify")
        for tweak in outcome.tweaks {
            writer.value(["set_tweak": .string(tweak.key), "value": tweak.value])
        }
        writer.endArray()
        writer.key("event")
        try access.extras(event, for: requester).write(into: &writer, roomID: nil, now: view.now())
        let read = try read ?? view.readPositions(of: reader, in: rows)
        self.read = read
        writer.member("read", read.hasRead(event.position, thread: event.threadRoot))
        writer.member("room_id", rows.roomID)
        writer.member("ts", Int64(clamping: event.receivedAt.milliseconds))
        writer.endObject()
    }
}
