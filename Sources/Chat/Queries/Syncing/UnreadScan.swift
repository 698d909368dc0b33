import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// A scan that counts one user's notifications in a range of a room's events, newest first. Sending
/// an event marks the earlier events in its thread as read. The scan decrypts only unread events.
struct UnreadScan {
    struct Found {
        /// Newest first.
        var chunks: [UnreadChunks.UnreadChunk] = []
        var read: ReadPositions
        /// The threads, including `main`, in which the user sent an event. Earlier events in them
        /// are read.
        var postedThreads: Set<ByteString> = []
        /// The positions of previously counted events that have been redacted.
        var redacted: [StreamPosition] = []
        /// Whether a display name that the earlier count may have used has been redacted.
        var isNameRedacted = false

        var counts: UnreadCounts {
            chunks.reduce(into: UnreadCounts()) { $0.add($1.counts) }
        }
    }

    /// The range of events that an earlier count covered.
    struct Counted {
        let floor: UInt64
        let end: StreamPosition
        /// The positions from the user's last join to the user's last member event.
        let membership: ClosedRange<UInt64>
    }

    private let userID: UserID
    private let preferences: AccountCache.NotificationPreferences
    private let rows: RoomRows
    private let room: PushRoom
    private let events: PushEventCache
    private let counted: Counted?
    private let threads: Set<ByteString>?
    private var rowsLeft: Int
    private let budget: UnreadBudget
    private var found: Found
    private let recipient: RoomRecipient

    /// - Parameter read: The user's read positions at the start of the range.
    /// - Parameter counted: The range of the count that this scan continues.
    /// - Parameter threads: The threads to count, as `main` or their roots, or nil for all.
    /// - Parameter rowsMax: The maximum number of events to examine. Older events are not counted.
    init(
        for userID: UserID,
        _ recipient: RoomRecipient,
        _ preferences: AccountCache.NotificationPreferences,
        in rows: RoomRows,
        _ room: PushRoom,
        _ events: PushEventCache,
        read: ReadPositions,
        after counted: Counted?,
        in threads: Set<ByteString>?,
        rowsMax: Int,
        budget: UnreadBudget
    ) {
        self.userID = userID
        self.recipient = recipient
        self.preferences = preferences
        self.rows = rows
        self.room = room
        self.events = events
        self.counted = counted
        self.threads = threads
        self.budget = budget
        rowsLeft = rowsMax
        found = Found(read: read)
    }

    /// Counts the events of a range. They are taken from `tail` if it covers the range.
    func count(
        from lower: StreamPosition,
        to upper: StreamPosition,
        _ tail: RoomTail?
    ) throws -> Found {
        var scan = self
        if let events = tail?.events(from: lower, to: upper) {
            for each in events.reversed() {
                guard try scan.take(each) else { break }
            }
        } else {
            try rows.timeline(from: lower, to: upper, reverse: true) { try scan.take($0) }
        }
        return scan.found
    }

    private mutating func take(_ known: RoomTail.Event) throws -> Bool {
        guard rowsLeft > 0 else { return false }
        rowsLeft -= 1
        found.advance(to: known.position)
        let event = known.event
        let isOwn = event.sender == userID
        if isOwn || preferences.rules.ignoresMemberEvents, event.type == "m.room.member" {
            return true
        }
        guard isOwn || !event.isUnwanted(ignoring: preferences.ignored),
            isUnread(known.position, thread: event.threadRoot, isOwn: isOwn)
        else { return true }
        guard preferences.areDefaults, let outcome = known.defaultOutcome(for: userID),
            try !recipient.mayBeNamed(in: known.words, at: known.position)
        else {
            return try evaluate(event)
        }
        record(outcome, of: event)
        return true
    }

    /// Counts one event. Returns false if the scan should stop because a limit is reached.
    private mutating func take(_ scanned: RoomRows.ScannedEvent) throws -> Bool {
        guard rowsLeft > 0 else { return false }
        rowsLeft -= 1
        found.advance(to: scanned.position)
        guard let header = scanned.header else { return true }
        if let counted, header.hasType("m.room.redaction") {
            try recordTarget(of: scanned, in: counted)
        }
        let isOwn = header.isSent(by: userID)
        // The user's own member event may have been sent by the server for a profile change, so it
        // marks nothing as read. Under the default rules the only member events that notify are
        // invitations, and an invited user is not in the room.
        if isOwn || preferences.rules.ignoresMemberEvents, header.hasType("m.room.member") {
            return true
        }
        // A redaction removes the event's thread relation together with its content.
        guard let metadata = header.relationStatus, !metadata.isRedacted else { return true }
        guard isOwn || !header.isHidden(ignoring: preferences.ignored) else { return true }
        let thread = try metadata.relation.flatMap { try rows.thread($0, of: scanned.position) }
        return try !isUnread(scanned.position, thread: thread, isOwn: isOwn)
            || evaluate(scanned.render())
    }

    /// Returns whether an event must be counted. The user's own event marks its thread as read.
    private mutating func isUnread(
        _ position: StreamPosition,
        thread root: EventID?,
        isOwn: Bool
    ) -> Bool {
        let thread = root.map { ByteString($0) } ?? "main"
        if isOwn {
            found.read.read(to: position.raw, thread: thread)
            found.postedThreads.insert(thread)
            return false
        }
        return threads?.contains(thread) != false && !found.read.hasRead(position.raw, thread: root)
    }

    private mutating func evaluate(_ event: RenderedEvent) throws -> Bool {
        // An unparsable event does not notify, and does not stop the scan.
        guard let pushEvent = events.parsed(event, in: rows) else { return true }
        // The row limit alone bounds the work of the default rules.
        let ruleWork = preferences.areDefaults ? 0 : preferences.rules.work(for: pushEvent)
        let work = ruleWork + UnreadBudget.parsingWork(bytes: event.content.count)
        try budget.checkBlocking(work)
        guard budget.spend(work) else { return false }
        record(try recipient.evaluate(pushEvent, at: event.position, in: room), of: event)
        return true
    }

    private mutating func record(_ outcome: PushOutcome, of event: RenderedEvent) {
        guard outcome.notifies else { return }
        let last = found.chunks.count - 1
        found.chunks[last].counts.add(thread: event.threadRoot, highlights: outcome.highlights)
    }

    /// Records a redaction's target if the earlier count depends on it.
    private mutating func recordTarget(
        of redaction: RoomRows.ScannedEvent,
        in counted: Counted
    ) throws {
        guard let target = try redaction.render().redacts,
            let location = try rows.reader.location(of: target), location.room == rows.room.number,
            location.position < counted.end
        else { return }
        if location.position.raw > counted.floor { found.redacted.append(location.position) }
        if counted.membership.contains(location.position.raw),
            try rows.event(at: location.position)?.member == userID
        {
            found.isNameRedacted = true
        }
    }
}

extension UnreadScan.Found {
    /// Extends the chunks to the next older event.
    fileprivate mutating func advance(to position: StreamPosition) {
        if let last = chunks.last, last.rows < UnreadChunks.initialChunkRows {
            chunks[chunks.count - 1].rows += 1
            chunks[chunks.count - 1].first = position
        } else {
            chunks.append(UnreadChunks.UnreadChunk(position))
        }
    }
}

/// A cache of recent events parsed for push rule evaluation, shared by all members of a room.
final class PushEventCache: Sendable {
    private struct Key: Hashable {
        let partition: UInt16
        let position: UInt64
    }

    private let cache: Mutex<CostBoundedCache<Key, PushEvent>>

    init(bytes: Int) { cache = Mutex(CostBoundedCache(max: bytes)) }

    /// Returns nil if the event's content is not valid JSON.
    func parsed(_ event: RenderedEvent, in rows: RoomRows) -> PushEvent? {
        let key = Key(partition: rows.reader.partition.raw, position: event.position)
        if let known = cache.withLock({ $0.find(key) }) { return known }
        guard let content = try? JSONDocument(parsing: event.content).root else { return nil }
        let made = PushEvent(
            type: event.type.raw,
            sender: event.sender,
            roomID: rows.roomID,
            stateKey: event.stateKey?.raw,
            eventID: event.eventID,
            content: content
        )
        let cost = parsedCost(event.content.count) + made.indexCost
        cache.withLock { $0.keep(made, key, cost: cost) }
        return made
    }

    func removeAll() { cache.withLock { $0.removeAll() } }
}
