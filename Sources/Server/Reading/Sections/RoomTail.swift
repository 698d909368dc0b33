import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// A room's newest events, read and opened once for all who are told of them.
///
/// In it is only what everybody who was in all along is told alike: no state, no redaction, nothing that was
/// redacted. Where one of those comes it begins anew behind it, and whoever has yet to hear of that reads the
/// rows. So the room's state is the same at every place in it.
final class RoomTail: Sendable {
    /// An object: each event that comes copies the list of all.
    final class Event: Sendable {
        let event: RenderedEvent
        /// As push rules see it; nil for what no JSON parser reads.
        let judged: PushEvent?

        init(_ event: RenderedEvent, _ judged: PushEvent?) {
            self.event = event
            self.judged = judged
        }

        var position: StreamPosition { StreamPosition(event.position) }
    }

    /// What belongs to a stretch as long as the room's state stays: who follows it, and what they were told.
    fileprivate final class Company: Sendable {
        private struct Books: Sendable {
            /// Positions of followers' member events.
            var followers: [UserID: UInt64] = [:]
            /// Member events of those who speak.
            var speakers: [UserID: RenderedEvent] = [:]
            /// The room as push rules see it.
            var room: UnreadCounter.Room?
            /// The latest last.
            var told: [Told] = []
        }

        private static let followersMax = 4_096
        private static let toldMax = 4
        private static let toldBytesMax = 32 << 10
        private let books = Mutex(Books())

        func follower(_ userID: UserID) -> Follower? {
            books.withLock { books in
                guard let member = books.followers[userID], let room = books.room else {
                    return nil
                }
                return Follower(member: member, room: room)
            }
        }

        func add(_ userID: UserID, _ follower: Follower) {
            books.withLock { books in
                books.room = books.room ?? follower.room
                if books.followers.count < Self.followersMax {
                    books.followers[userID] = follower.member
                }
            }
        }

        func speaker(
            _ userID: UserID,
            _ read: () throws -> RenderedEvent?
        ) rethrows -> RenderedEvent? {
            if let known = books.withLock({ $0.speakers[userID] }) { return known }
            guard let member = try read() else { return nil }
            books.withLock { $0.speakers[userID] = member }
            return member
        }

        func told(_ span: Range<StreamPosition>, _ filter: FilterBox) -> Told? {
            books.withLock { books in
                books.told.last { $0.span == span && $0.filter === filter }
            }
        }

        func keep(_ told: Told) {
            guard told.section.count <= Self.toldBytesMax / Self.toldMax else { return }
            books.withLock { books in
                books.told.removeAll { $0.span == told.span && $0.filter === told.filter }
                if books.told.count >= Self.toldMax { books.told.removeFirst() }
                books.told.append(told)
            }
        }
    }

    /// What all are told of some events who ask with one filter and ignore nobody: whoever spoke or was mentioned
    /// is told more, or counts otherwise.
    struct Told: Sendable {
        /// From the first event to the last.
        let span: Range<StreamPosition>
        let filter: FilterBox
        /// When it was written: events are so old as they were then.
        let now: WallTime
        let section: [UInt8]
        /// What notifies somebody with the server's own rules who has read none of it.
        let unread: [UnreadPieces.Piece]
        let exceptions: Set<UserID>

        /// An answer is longer than that on its way to a client.
        static let goodMilliseconds: UInt64 = 10
    }

    /// Somebody who is in the room all along a stretch.
    struct Follower: Sendable {
        /// Position of their member event.
        let member: UInt64
        let room: UnreadCounter.Room
    }

    /// All events from one place to another, oldest first.
    fileprivate struct Stretch: Sendable {
        var start: StreamPosition
        var end: StreamPosition
        var events: [Event] = []
        /// Of all events.
        var bytes = 0
        var company = Company()

        /// Nil where it does not hold them all.
        func events(from lower: StreamPosition, to upper: StreamPosition) -> ArraySlice<Event>? {
            guard start <= lower, upper <= end else { return nil }
            // Most who ask lack but the last few.
            let first = events.lastIndex { $0.position < lower }.map { $0 + 1 } ?? 0
            let last = events.lastIndex { $0.position < upper }.map { $0 + 1 } ?? 0
            return events[min(first, last)..<last]
        }
    }

    private static let eventsMax = 64
    private static let bytesMax = 32 << 10

    /// Whose: a room's own row never changes.
    private let room: RoomRow
    private let judged: PushEventCache
    private let known = Mutex<Stretch?>(nil)

    fileprivate init(_ room: RoomRow, _ judged: PushEventCache) {
        self.room = room
        self.judged = judged
    }

    /// As one reader sees it who asked for some of it.
    struct View {
        fileprivate let stretch: Stretch
        let rows: RoomRows

        func follower(_ userID: UserID) -> Follower? { stretch.company.follower(userID) }

        /// Notes who is in: where anybody comes or goes, another stretch begins.
        func follow(_ userID: UserID, since member: UInt64, _ room: UnreadCounter.Room) {
            stretch.company.add(userID, Follower(member: member, room: room))
        }

        /// Nil where it does not hold them all.
        func events(from lower: StreamPosition, to upper: StreamPosition) -> ArraySlice<Event>? {
            stretch.events(from: lower, to: upper)
        }

        func told(_ span: Range<StreamPosition>, _ filter: FilterBox) -> Told? {
            stretch.company.told(span, filter)
        }

        func keep(_ told: Told) { stretch.company.keep(told) }

        /// The member event of somebody who speaks in it, as it stands all along it.
        func member(_ userID: UserID) throws -> RenderedEvent? {
            try stretch.company.speaker(userID) {
                try rows.state("m.room.member", ByteString(userID), before: stretch.end)
            }
        }
    }

    /// Nil where not everybody is told the same of the events between two places, or they are too many.
    func view(
        from lower: StreamPosition,
        to upper: StreamPosition,
        in rows: RoomRows,
        _ feed: ChangeFeed
    ) -> View? {
        // What cannot be read keeps only those from their sync who are to be told of it.
        let stretch = try? stretch(from: lower, to: upper, in: rows, feed)
        return stretch.map { View(stretch: $0, rows: rows) }
    }

    /// The same for who has read nothing of the room, where somebody has before.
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

    private func stretch(
        from lower: StreamPosition,
        to upper: StreamPosition,
        in rows: RoomRows,
        _ feed: ChangeFeed
    ) throws -> Stretch? {
        let known = known.withLock { $0 }
        if let known, known.start <= lower, upper <= known.end { return known }
        // Who is behind the others reads for themselves.
        if let known, upper <= known.end { return nil }
        var next = try read(from: lower, to: upper, after: known?.end, in: rows, feed)
        if let known, next.start == known.end { next = Self.join(known, next) }
        self.known.withLock { if $0 == nil || $0!.end < next.end { $0 = next } }
        return next.start <= lower ? next : nil
    }

    /// - Parameter end: Up to where all is known. What comes then belongs to it also where its reader was told of
    ///   other rooms meanwhile, if nothing was said in between.
    private func read(
        from lower: StreamPosition,
        to upper: StreamPosition,
        after end: StreamPosition?,
        in rows: RoomRows,
        _ feed: ChangeFeed
    ) throws -> Stretch {
        var found = Stretch(start: end ?? lower, end: upper)
        func take(_ event: RenderedEvent, at position: StreamPosition) -> Bool {
            let bytes = found.bytes + event.members.count
            guard !event.isState, event.type != "m.room.redaction", event.redactedBy == nil,
                event.redacts == nil, bytes <= Self.bytesMax
            else {
                found.start = position.next
                return false
            }
            found.bytes = bytes
            found.events.append(Event(event, judged.parsed(event, in: rows)))
            return true
        }
        // One event is found sooner by its place than by a search for all there are.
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
        try rows.timeline(from: found.start, to: upper, reverse: true) { passing in
            guard passing.position >= lower else {
                found.start = lower
                return false
            }
            let isAlike = passing.glance.map { !$0.isState && !$0.hasType("m.room.redaction") }
            guard isAlike == true, found.events.count < Self.eventsMax else {
                found.start = passing.position.next
                return false
            }
            return try take(passing.render(), at: passing.position)
        }
        found.events.reverse()
        return found
    }

    private static func join(_ old: Stretch, _ new: Stretch) -> Stretch {
        var joined = Stretch(start: old.start, end: new.end)
        joined.events.reserveCapacity(old.events.count + new.events.count)
        joined.events += old.events
        joined.events += new.events
        joined.bytes = old.bytes + new.bytes
        joined.company = old.company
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

/// The tails of rooms in which something happened lately. They hold opened content: empty it when keys are
/// destroyed. Whoever fills a tail meanwhile fills one that nobody will find any more.
final class RoomTails: Sendable {
    private let kept: Mutex<RecentEntries<RoomID, RoomTail>>
    private let judged: PushEventCache

    init(max: Int, judged: PushEventCache) {
        kept = Mutex(RecentEntries(max: max))
        self.judged = judged
    }

    func tail(of rows: RoomRows) -> RoomTail {
        kept.withLock { kept in
            if let known = kept.find(rows.roomID) { return known }
            let made = RoomTail(rows.room, judged)
            kept.keep(made, rows.roomID)
            return made
        }
    }

    /// Nil where nobody has read of the room lately, or not everybody is told the same of the events between two
    /// places.
    func tail(
        of roomID: RoomID,
        from lower: StreamPosition,
        to upper: StreamPosition,
        in view: ReadView
    ) -> RoomTail.View? {
        kept.withLock { $0.find(roomID) }?.view(of: roomID, from: lower, to: upper, in: view)
    }

    func removeAll() { kept.withLock { $0.removeAll() } }
}
