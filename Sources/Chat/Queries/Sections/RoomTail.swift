import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// A cache of a room's newest events, read and decrypted once for all syncs that include them.
///
/// It contains only events that are identical for all continuous members: no state events,
/// redactions or redacted events. After such an event the tail restarts, and readers who are behind
/// that point read the rows. The room's state is therefore the same at every position in the tail.
final class RoomTail: Sendable {
    /// An event in the tail. This is a class because each new event copies the whole array.
    final class Event: Sendable {
        let event: RenderedEvent
        /// The event parsed for push rules, or nil if its content is not valid JSON.
        let parsed: PushEvent?

        init(_ event: RenderedEvent, _ parsed: PushEvent?) {
            self.event = event
            self.parsed = parsed
        }

        var position: StreamPosition { StreamPosition(event.position) }
    }

    /// The data that a segment's readers share while the room's state is unchanged: the known
    /// members and the serialised sections.
    fileprivate final class TailSharedState: Sendable {
        private struct TailTables: Sendable {
            /// The position of each follower's member event.
            var followers: [UserID: UInt64] = [:]
            /// The member events of the senders.
            var senders: [UserID: RenderedEvent] = [:]
            /// The room context for push rules.
            var room: UnreadCounter.Room?
            /// The serialised sections, newest last.
            var cached: [SharedSection] = []
        }

        private static let followersMax = 4_096
        private static let sectionsMax = 4
        private static let sectionBytesMax = 32 << 10
        private let tables = Mutex(TailTables())

        func follower(_ userID: UserID) -> Follower? {
            tables.withLock { tables in
                guard let member = tables.followers[userID], let room = tables.room else {
                    return nil
                }
                return Follower(member: member, room: room)
            }
        }

        func add(_ userID: UserID, _ follower: Follower) {
            tables.withLock { tables in
                tables.room = tables.room ?? follower.room
                if tables.followers.count < Self.followersMax {
                    tables.followers[userID] = follower.member
                }
            }
        }

        func senderMember(
            _ userID: UserID,
            _ read: () throws -> RenderedEvent?
        ) rethrows -> RenderedEvent? {
            if let known = tables.withLock({ $0.senders[userID] }) { return known }
            guard let member = try read() else { return nil }
            tables.withLock { $0.senders[userID] = member }
            return member
        }

        func cached(_ span: Range<StreamPosition>, _ filter: SharedFilter) -> SharedSection? {
            tables.withLock { tables in
                tables.cached.last { $0.span == span && $0.filter === filter }
            }
        }

        func keep(_ cached: SharedSection) {
            guard cached.section.count <= Self.sectionBytesMax / Self.sectionsMax else { return }
            tables.withLock { tables in
                tables.cached.removeAll { $0.span == cached.span && $0.filter === cached.filter }
                if tables.cached.count >= Self.sectionsMax { tables.cached.removeFirst() }
                tables.cached.append(cached)
            }
        }
    }

    /// A serialised section that is shared by all readers who use the same filter and have no
    /// ignore list. Senders and mentioned users are exceptions, because they receive more data or
    /// have different unread counts.
    struct SharedSection: Sendable {
        /// The range from the first event to the last.
        let span: Range<StreamPosition>
        let filter: SharedFilter
        /// The time of serialisation, which determines the `age` of the events.
        let now: WallTime
        let section: [UInt8]
        /// The notifications for a user with the default push rules who has read none of the
        /// events.
        let unread: [UnreadChunks.UnreadChunk]
        let exceptions: Set<UserID>

        /// The time for which a section is reused. A response takes longer than this to reach a
        /// client.
        static let lifetimeMilliseconds: UInt64 = 10
    }

    /// A user who is a member throughout a segment.
    struct Follower: Sendable {
        /// The position of the user's member event.
        let member: UInt64
        let room: UnreadCounter.Room
    }

    /// All events between two positions, oldest first.
    fileprivate struct TailSegment: Sendable {
        var start: StreamPosition
        var end: StreamPosition
        var events: [Event] = []
        /// The total size of the events.
        var bytes = 0
        var shared = TailSharedState()

        /// Returns the events in a range, or nil if the segment does not cover it.
        func events(from lower: StreamPosition, to upper: StreamPosition) -> ArraySlice<Event>? {
            guard start <= lower, upper <= end else { return nil }
            // Most readers need only the last few events, so the search starts at the end.
            let first = events.lastIndex { $0.position < lower }.map { $0 + 1 } ?? 0
            let last = events.lastIndex { $0.position < upper }.map { $0 + 1 } ?? 0
            return events[min(first, last)..<last]
        }
    }

    private static let eventsMax = 64
    private static let bytesMax = 32 << 10

    /// The room's row, which never changes.
    private let room: RoomRow
    private let parsed: PushEventCache
    private let known = Mutex<TailSegment?>(nil)

    fileprivate init(_ room: RoomRow, _ parsed: PushEventCache) {
        self.room = room
        self.parsed = parsed
    }

    /// One reader's snapshot of the tail.
    struct View {
        fileprivate let segment: TailSegment
        let rows: RoomRows

        func follower(_ userID: UserID) -> Follower? { segment.shared.follower(userID) }

        /// Records that a user is a member. Any membership change starts a new segment.
        func follow(_ userID: UserID, since member: UInt64, _ room: UnreadCounter.Room) {
            segment.shared.add(userID, Follower(member: member, room: room))
        }

        /// Returns the events in a range, or nil if the segment does not cover it.
        func events(from lower: StreamPosition, to upper: StreamPosition) -> ArraySlice<Event>? {
            segment.events(from: lower, to: upper)
        }

        func cached(_ span: Range<StreamPosition>, _ filter: SharedFilter) -> SharedSection? {
            segment.shared.cached(span, filter)
        }

        func keep(_ cached: SharedSection) { segment.shared.keep(cached) }

        /// Returns a sender's member event, which is the same throughout the segment.
        func member(_ userID: UserID) throws -> RenderedEvent? {
            try segment.shared.senderMember(userID) {
                try rows.state("m.room.member", ByteString(userID), before: segment.end)
            }
        }
    }

    /// Returns a view of a range, or nil if its events differ between readers or are too many.
    func view(
        from lower: StreamPosition,
        to upper: StreamPosition,
        in rows: RoomRows,
        _ feed: ChangeFeed
    ) -> View? {
        // An unreadable event must fail only the syncs that would include it.
        let segment = try? segment(from: lower, to: upper, in: rows, feed)
        return segment.map { View(segment: $0, rows: rows) }
    }

    /// Returns a view for a caller that has not read any of the room's rows. Another reader must
    /// have filled the tail before.
    fileprivate func view(
        of roomID: RoomID,
        from lower: StreamPosition,
        to upper: StreamPosition,
        in view: ReadView
    ) -> View? {
        guard known.withLock({ $0 != nil }) else { return nil }
        let rows = RoomRows(roomID, room, view.home(of: roomID), view.service.renderer)
        return self.view(from: lower, to: upper, in: rows, view.service.feed)
    }

    private func segment(
        from lower: StreamPosition,
        to upper: StreamPosition,
        in rows: RoomRows,
        _ feed: ChangeFeed
    ) throws -> TailSegment? {
        let known = known.withLock { $0 }
        if let known, known.start <= lower, upper <= known.end { return known }
        // A reader that is behind the tail reads the rows directly.
        if let known, upper <= known.end { return nil }
        var next = try read(from: lower, to: upper, after: known?.end, in: rows, feed)
        if let known, next.start == known.end { next = Self.join(known, next) }
        self.known.withLock { if $0 == nil || $0!.end < next.end { $0 = next } }
        return next.start <= lower ? next : nil
    }

    /// Reads the newest shareable events of a range.
    ///
    /// - Parameter end: The end of the cached segment. The new segment continues from there if the
    ///   room has no events in between, even if the reader's position has advanced because of other
    ///   rooms.
    private func read(
        from lower: StreamPosition,
        to upper: StreamPosition,
        after end: StreamPosition?,
        in rows: RoomRows,
        _ feed: ChangeFeed
    ) throws -> TailSegment {
        var found = TailSegment(start: end ?? lower, end: upper)
        func take(_ event: RenderedEvent, at position: StreamPosition) -> Bool {
            let bytes = found.bytes + event.members.count
            guard !event.isState, event.type != "m.room.redaction", event.redactedBy == nil,
                event.redacts == nil, bytes <= Self.bytesMax
            else {
                found.start = position.next
                return false
            }
            found.bytes = bytes
            found.events.append(Event(event, parsed.parsed(event, in: rows)))
            return true
        }
        // A point lookup of a single event is faster than a range scan.
        let only = feed.onlyEvent(
            in: rows.roomID,
            of: rows.reader.partition,
            from: found.start,
            to: upper
        )
        if let only, only >= lower, let event = try rows.event(at: only) {
            _ = take(event, at: only)
            return found
        }
        try rows.timeline(from: found.start, to: upper, reverse: true) { scanned in
            guard scanned.position >= lower else {
                found.start = lower
                return false
            }
            let isShareable = scanned.header.map { !$0.isState && !$0.hasType("m.room.redaction") }
            guard isShareable == true, found.events.count < Self.eventsMax else {
                found.start = scanned.position.next
                return false
            }
            return try take(scanned.render(), at: scanned.position)
        }
        found.events.reverse()
        return found
    }

    private static func join(_ old: TailSegment, _ new: TailSegment) -> TailSegment {
        var joined = TailSegment(start: old.start, end: new.end)
        joined.events.reserveCapacity(old.events.count + new.events.count)
        joined.events += old.events
        joined.events += new.events
        joined.bytes = old.bytes + new.bytes
        joined.shared = old.shared
        var dropped = 0
        while joined.events.count - dropped > eventsMax || joined.bytes > bytesMax {
            joined.bytes -= joined.events[dropped].event.members.count
            joined.start = joined.events[dropped].position.next
            dropped += 1
        }
        joined.events.removeFirst(dropped)
        return joined
    }
}

/// A cache of the tails of recently active rooms. It holds decrypted content, so it must be emptied
/// when keys are destroyed. A tail that is being filled at that time is no longer reachable
/// afterwards.
final class RoomTailCache: Sendable {
    private let cache: Mutex<GenerationalCache<RoomID, RoomTail>>
    private let parsed: PushEventCache

    init(max: Int, parsed: PushEventCache) {
        cache = Mutex(GenerationalCache(max: max))
        self.parsed = parsed
    }

    func tail(of rows: RoomRows) -> RoomTail {
        cache.withLock { cache in
            if let known = cache.find(rows.roomID) { return known }
            let made = RoomTail(rows.room, parsed)
            cache.keep(made, rows.roomID)
            return made
        }
    }

    /// Returns a view of a range, or nil if the room has no cached tail or the range differs
    /// between readers.
    func tail(
        of roomID: RoomID,
        from lower: StreamPosition,
        to upper: StreamPosition,
        in view: ReadView
    ) -> RoomTail.View? {
        cache.withLock { $0.find(roomID) }?.view(of: roomID, from: lower, to: upper, in: view)
    }

    func removeAll() { cache.withLock { $0.removeAll() } }
}
