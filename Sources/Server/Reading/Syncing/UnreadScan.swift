import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// Counts what notifies one user in a range of a room's events, newest first: who speaks has read
/// what was said before, in that thread. Opens what is unread, and nothing else.
struct UnreadScan {
    struct Found {
        /// Newest first.
        var pieces: [UnreadPieces.Piece] = []
        var read: ReadPositions
        /// Threads the user spoke in, `main` among them: what came before that is read.
        var spoken: Set<ByteString> = []
        /// What was taken back of an earlier count.
        var redacted: [StreamPosition] = []

        var counts: UnreadCounts {
            pieces.reduce(into: UnreadCounts()) { $0.add($1.counts) }
        }
    }

    /// What an earlier count went over: events between the two.
    struct Counted {
        let floor: UInt64
        let end: StreamPosition
    }

    private let userID: UserID
    private let wishes: AccountCache.Wishes
    private let rows: RoomRows
    private let room: PushRoom
    private let events: PushEventCache
    private let counted: Counted?
    private let threads: Set<ByteString>?
    private var rowsLeft: Int
    private let budget: UnreadBudget
    private var found: Found
    private var recipient: PushRecipient?

    /// - Parameters:
    ///   - read: What the user had read when the range began.
    ///   - counted: What a count that this one continues went over.
    ///   - threads: Count these only, `main` or their roots; nil for all.
    ///   - rowsMax: Events that are looked at; beyond them the count stays what it is.
    init(
        for userID: UserID,
        _ wishes: AccountCache.Wishes,
        in rows: RoomRows,
        _ room: PushRoom,
        _ events: PushEventCache,
        read: ReadPositions,
        after counted: Counted?,
        in threads: Set<ByteString>?,
        rowsMax: Int,
        budget: UnreadBudget = UnreadBudget()
    ) {
        self.userID = userID
        self.wishes = wishes
        self.rows = rows
        self.room = room
        self.events = events
        self.counted = counted
        self.threads = threads
        self.budget = budget
        rowsLeft = rowsMax
        found = Found(read: read)
    }

    func count(from lower: StreamPosition, to upper: StreamPosition) throws -> Found {
        var scan = self
        try rows.timeline(from: lower, to: upper, reverse: true) { try scan.take($0) }
        return scan.found
    }

    /// The same over events that the room's other readers are told of as well.
    func count(_ events: ArraySlice<RoomTail.Event>) throws -> Found {
        var scan = self
        for each in events.reversed() {
            guard try scan.take(each) else { break }
        }
        return scan.found
    }

    private mutating func take(_ known: RoomTail.Event) throws -> Bool {
        guard rowsLeft > 0 else { return false }
        rowsLeft -= 1
        found.goOn(to: known.position)
        let event = known.event
        let isOwn = event.sender == userID
        if isOwn || wishes.rules.passesOverMembers, event.type == "m.room.member" { return true }
        guard isOwn || !wishes.ignored.contains(event.sender) else { return true }
        return try take(known.position, thread: event.threadRoot, isOwn: isOwn) {
            (event, known.judged)
        }
    }

    /// False when there is no more to be learned, or no more to be spent.
    private mutating func take(_ passing: RoomRows.Passing) throws -> Bool {
        guard rowsLeft > 0 else { return false }
        rowsLeft -= 1
        found.goOn(to: passing.position)
        guard let glance = passing.glance else { return true }
        if let counted, glance.hasType("m.room.redaction"),
            let target = try target(of: passing, in: counted)
        {
            found.redacted.append(target)
        }
        let isOwn = glance.isSent(by: userID)
        // A member event of one's own may be the server's doing, for a new name. And the server's own rules let
        // none notify but an invitation, and who is invited is not in the room.
        if isOwn || wishes.rules.passesOverMembers, glance.hasType("m.room.member") { return true }
        // Which thread it was in is gone with its content.
        guard let standing = glance.standing, !standing.isRedacted else { return true }
        guard isOwn || !glance.isUnwanted(ignoring: wishes.ignored) else { return true }
        let thread = try standing.relation.flatMap { try rows.thread($0, of: passing.position) }
        return try take(passing.position, thread: thread, isOwn: isOwn) { [events, rows] in
            let event = try passing.render()
            return (event, events.parsed(event, in: rows))
        }
    }

    private mutating func take(
        _ position: StreamPosition,
        thread root: EventID?,
        isOwn: Bool,
        _ event: () throws -> (RenderedEvent, PushEvent?)
    ) throws -> Bool {
        let thread = root.map { ByteString($0) } ?? "main"
        if isOwn {
            found.read.read(to: position.raw, thread: thread)
            found.spoken.insert(thread)
            return true
        }
        guard threads?.contains(thread) != false, !found.read.hasRead(position.raw, thread: root)
        else { return true }
        let (event, judged) = try event()
        return try judge(event, judged)
    }

    private mutating func judge(_ event: RenderedEvent, _ judged: PushEvent?) throws -> Bool {
        let recipient = try recipient ?? rows.recipient(userID, wishes)
        self.recipient = recipient
        // What cannot be read notifies nobody, and keeps nobody from the rest.
        guard let judged else { return true }
        // The row limit alone bounds the work of the default rules.
        let ruleWork = wishes.areDefaults ? 0 : wishes.rules.work(for: judged)
        guard budget.spend(ruleWork + UnreadBudget.parsingWork(bytes: event.content.count)) else {
            return false
        }
        let outcome = wishes.rules.evaluate(judged, in: room, for: recipient)
        if outcome.notifies {
            let last = found.pieces.count - 1
            found.pieces[last].counts.add(
                thread: event.threadRoot,
                highlights: outcome.highlights
            )
        }
        return true
    }

    /// Where the event was that a redaction takes back, if that was counted.
    private func target(
        of redaction: RoomRows.Passing,
        in counted: Counted
    ) throws -> StreamPosition? {
        guard let target = try redaction.render().redacts,
            let place = try rows.reader.location(of: target), place.room == rows.room.number,
            place.position < counted.end, place.position.raw > counted.floor
        else { return nil }
        return place.position
    }
}

extension UnreadScan.Found {
    /// The next event, an older one.
    fileprivate mutating func goOn(to position: StreamPosition) {
        if let last = pieces.last, last.rows < UnreadPieces.rowsAtFirst {
            pieces[pieces.count - 1].rows += 1
            pieces[pieces.count - 1].first = position
        } else {
            pieces.append(UnreadPieces.Piece(position))
        }
    }
}

/// The newest events as push rules see them, parsed once for all members of their room.
final class PushEventCache: Sendable {
    private struct Key: Hashable {
        let partition: UInt16
        let position: UInt64
    }

    private let kept = Mutex(RecentCosts<Key, PushEvent>(max: 16 << 20))

    /// Nil for what no JSON parser reads.
    func parsed(_ event: RenderedEvent, in rows: RoomRows) -> PushEvent? {
        let key = Key(partition: rows.reader.partition.raw, position: event.position)
        if let known = kept.withLock({ $0.find(key) }) { return known }
        guard let content = try? JSONDocument(parsing: event.content).root else { return nil }
        let made = PushEvent(
            type: event.type.raw,
            sender: event.sender,
            roomID: rows.roomID,
            stateKey: event.stateKey?.raw,
            eventID: event.eventID,
            content: content
        )
        kept.withLock { $0.keep(made, key, cost: parsedCost(event.content.count)) }
        return made
    }

    func removeAll() { kept.withLock { $0.removeAll() } }
}
