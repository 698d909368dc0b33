import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// An immutable copy of a room's newest events and receipts, read and decrypted once for the
/// incremental syncs of all members.
///
/// The events start after the last redaction and after the last change of the power levels, because
/// those alter earlier events and their notifications. Readers who are further behind use the rows.
final class RoomTail: Sendable {
    /// An event with the other rows that are needed to send it and to count it as unread.
    final class Event: Sendable {
        let event: RenderedEvent
        let position: StreamPosition
        /// For a state event, the previous event with the same type and state key.
        let replaced: RenderedEvent?
        /// The sender's member event. It is valid only if the tail contains no other one.
        fileprivate let senderMember: RenderedEvent?
        /// The position of the sender's previous event in the tail, or zero if there is none.
        fileprivate let senderPrevious: StreamPosition
        /// See `PushEvent.legacyMentionWords`.
        let words: WordFilter?
        private let mentioned: Set<UserID>
        private let outcome: PushOutcome?
        fileprivate let cost: Int

        fileprivate init(
            _ event: RenderedEvent,
            after earlier: [Event],
            in rows: RoomRows,
            _ room: PushRoom,
            _ parsed: PushEvent?
        ) throws {
            let position = StreamPosition(event.position)
            self.event = event
            self.position = position
            replaced = try event.stateKey.flatMap {
                try rows.state(event.type, $0, before: position)
            }
            senderPrevious = earlier.last { $0.event.sender == event.sender }?.position ?? .zero
            let known = RoomTail.lastMember(event.sender, in: earlier)
            senderMember = try known ?? rows.currentState("m.room.member", ByteString(event.sender))
            words = parsed?.legacyMentionWords
            mentioned = parsed?.mentionedUsers ?? []
            outcome = (mentioned.contains(.anonymous) ? nil : parsed).map {
                PushRuleSet.defaults.evaluate($0, in: room, for: PushRecipient(.anonymous))
            }
            let stateCost = (replaced?.cost ?? 0) + (senderMember?.cost ?? 0)
            cost = event.cost + stateCost + mentioned.count * 96 + (words?.cost ?? 0)
        }

        /// Returns the result of the default push rules for a user other than the sender, or nil if
        /// the rules must be evaluated for this user. The result is invalid if `words` name the user.
        func defaultOutcome(for user: UserID) -> PushOutcome? {
            mentioned.contains(user) ? nil : outcome
        }
    }

    private static let eventsMax = 64
    private static let eventCostMax = 128 << 10

    let room: RoomRow
    let head: RoomHeadRow
    /// The log index up to which the tail contains all changes of the room.
    let index: LogIndex
    let receipts: ReceiptTail
    let pushContext: UnreadCounter.Room
    /// Whether the room has a name or an alias. Nil if no event has changed the room's summary.
    let isNamed: Bool?
    /// The position from which `events` is complete.
    let start: StreamPosition
    /// Whether the event before `start` cannot be part of a tail.
    private let isFull: Bool
    /// Oldest first.
    private let events: [Event]
    private let stateEvents: [Event]
    /// The position after the last of `stateEvents`, or zero if there is none.
    private let stateEnd: StreamPosition

    /// Reads the changes after `since`, as far as they fit.
    ///
    /// - Parameter previous: An older tail of the room, whose rows are not read again.
    init(
        _ rows: RoomRows,
        _ head: RoomHeadRow,
        since: LogIndex,
        reusing previous: RoomTail?,
        in view: ReadView
    ) throws {
        let (lower, unread) = (StreamPosition.after(since), view.service.caches.unread)
        var base = previous.flatMap {
            $0.head.lastExpiry == head.lastExpiry && ($0.start <= lower || $0.isFull) ? $0 : nil
        }
        let from = base?.head.lastPosition.next ?? lower
        let feed = base == nil ? nil : view.service.feed
        var scan = try Scan(rows, from: from, through: head.lastPosition, feed)
        if scan.isFull { base = nil }
        if let base { (scan.start, scan.isFull) = (base.start, base.isFull) }
        // A tail that is only extended backwards keeps its context.
        let current = previous.flatMap {
            $0.head.lastPosition == head.lastPosition && $0.head.lastExpiry == head.lastExpiry
                ? $0 : nil
        }
        var context = try (base ?? current)?.pushContext ?? unread.room(rows, head)
        context.push.memberCount = Int(head.counts.joined)
        var events = base?.events ?? []
        for event in scan.events.reversed() {
            let parsed = unread.events.parsed(event, in: rows)
            let added = try Event(event, after: events, in: rows, context.push, parsed)
            events.append(added)
        }
        var cost = events.reduce(0) { $0 + $1.cost }
        while events.count > Self.eventsMax || cost > Self.eventCostMax {
            let dropped = events.removeFirst()
            cost -= dropped.cost
            (scan.start, scan.isFull) = (dropped.position.next, true)
        }
        let touchesSummary = scan.events.contains { TimelinePage.describesRoom($0.type) }
        isNamed = touchesSummary ? try rows.isNamed() : base?.isNamed
        receipts = try ReceiptTail.read(rows, head, since: since, reusing: previous?.receipts)
        room = rows.room
        self.head = head
        index = max(view.applied(rows.reader.partition), head.lastChange)
        pushContext = context
        start = scan.start
        isFull = scan.isFull
        self.events = events
        let states = events.filter { $0.event.isState }
        stateEvents = states
        stateEnd = states.last?.position.next ?? .zero
    }

    /// The approximate memory size in bytes.
    var cost: Int { events.reduce(512 + pushContext.cost + receipts.cost) { $0 + $1.cost } }

    /// Returns whether the tail has as many of the changes after `since` as any tail can have.
    func reaches(_ since: LogIndex) -> Bool {
        (start <= .after(since) || isFull) && receipts.reaches(since)
    }

    /// Returns the events in a range, or nil if the range begins before the tail.
    func events(from lower: StreamPosition, to upper: StreamPosition) -> ArraySlice<Event>? {
        guard start <= lower else { return nil }
        // Most readers need only the last few events, so the search starts at the end.
        let first = events.lastIndex { $0.position < lower }.map { $0 + 1 } ?? 0
        let last = events.lastIndex { $0.position < upper }.map { $0 + 1 } ?? 0
        return events[min(first, last)..<last]
    }

    /// Returns the work of filtering and serialising a range, in the units of `EventLoopBudget`.
    func work(in range: Range<StreamPosition>, filter: SyncFilter) -> Int {
        let patterns = filter.timeline.patternCount + filter.state.patternCount
        // The state filter also tests the member event of each sender.
        let memberTypeBytes = "m.room.member".utf8.count
        return (events(from: range.lowerBound, to: range.upperBound) ?? []).reduce(0) {
            $0 + $1.cost + patterns * ($1.event.type.raw.utf8.count + memberTypeBytes)
        }
    }

    func stateEvents(in range: Range<StreamPosition>) -> [Event] {
        guard range.lowerBound < stateEnd else { return [] }
        return stateEvents.filter { range.contains($0.position) }
    }

    func stateEvent(at position: StreamPosition) -> Event? {
        stateEvents.last { $0.position == position }
    }

    /// Returns the user's first member event in the tail at or after `position`.
    func nextMember(_ user: UserID, from position: StreamPosition) -> Event? {
        guard position < stateEnd else { return nil }
        return stateEvents.first { $0.position >= position && $0.event.member == user }
    }

    /// Returns one member event for each sender of `timeline`, without comparing user IDs. Returns
    /// nil unless the events are consecutive and the state is unchanged from `lower` onwards.
    func senderMembers(of timeline: [RenderedEvent], from lower: StreamPosition) -> [RenderedEvent]?
    {
        guard stateEnd <= lower, let oldest = timeline.first, let newest = timeline.last
        else { return nil }
        let first = StreamPosition(oldest.position)
        guard let run = events(from: first, to: StreamPosition(newest.position).next),
            run.count == timeline.count
        else { return nil }
        var members: [RenderedEvent] = []
        members.reserveCapacity(run.count)
        for each in run where each.senderPrevious < first {
            guard let member = each.senderMember else { return nil }
            members.append(member)
        }
        return members
    }

    /// Returns the user's member event as of a position in the tail. It reads `rows` only for a user
    /// who does not appear in the tail.
    func member(
        _ user: UserID,
        before position: StreamPosition,
        in rows: RoomRows
    ) throws -> RenderedEvent? {
        if let next = nextMember(user, from: position) { return next.replaced }
        return try Self.lastMember(user, in: events)
            ?? rows.state("m.room.member", ByteString(user), before: position)
    }

    private static func lastMember(_ user: UserID, in events: [Event]) -> RenderedEvent? {
        for each in events.reversed() {
            if each.event.isState, each.event.member == user { return each.event }
            if each.event.sender == user { return each.senderMember }
        }
        return nil
    }

    /// The newest events of a range that can be part of a tail.
    private struct Scan {
        /// Newest first.
        var events: [RenderedEvent] = []
        var start = StreamPosition.zero
        var isFull = false
        private var cost = 0

        /// - Parameter feed: Permits a point lookup instead of a scan if an event directly precedes
        ///   `lower`.
        init(
            _ rows: RoomRows,
            from lower: StreamPosition,
            through last: StreamPosition,
            _ feed: ChangeFeed?
        ) throws {
            guard lower <= last else {
                start = last.next
                return
            }
            let partition = rows.reader.partition
            if feed?.onlyEvent(in: rows.roomID, of: partition, from: lower, to: last.next) == last,
                let event = try rows.event(at: last)
            {
                if add(event) { start = lower }
                return
            }
            // The tail starts at the preceding event, so that it also covers readers whose tokens
            // differ only because of other rooms.
            try rows.timeline(from: .zero, to: last.next, reverse: true) { scanned in
                if scanned.position >= lower { return try add(scanned.render()) }
                start = scanned.position.next
                return false
            }
        }

        private mutating func add(_ event: RenderedEvent) -> Bool {
            cost += event.cost
            isFull =
                events.count == RoomTail.eventsMax || cost > RoomTail.eventCostMax
                || event.type == "m.room.redaction" || event.redacts != nil
                || event.redactedBy != nil || event.type == "m.room.power_levels"
            if isFull { start = StreamPosition(event.position).next } else { events.append(event) }
            return !isFull
        }
    }
}

extension RoomHeadRow {
    /// The log index of the room's last event, receipt or expiry.
    var lastChange: LogIndex { max(lastPosition.index, lastReceipt) }
}
