import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// The recent events of a room that notify under the default push rules. They are evaluated once
/// for all users with those rules, regardless of how far each user has read.
struct DefaultRuleNotifications: Sendable {
    struct Event: Sendable {
        let position: StreamPosition
        let thread: EventID?
        let notifies: Bool
        let highlights: Bool
        /// See `PushEvent.legacyMentionWords`.
        let words: WordFilter?
    }

    static let eventsMax = 1_024
    private static let wordBytesMax = 256 << 10

    /// All events from this position onwards have been evaluated.
    private(set) var start: StreamPosition
    /// Whether a limit prevents adding older events.
    private(set) var isFull = false
    /// Whether the events reach as far back as any count does.
    private(set) var reachesAll = false
    private(set) var rowCount = 0
    private var wordBytes = 0
    /// Newest first.
    private(set) var events: [Event] = []
    /// The last position at which each user sent an event or was mentioned. Up to that position,
    /// the user's notifications differ from the shared ones.
    private(set) var exceptions: [UserID: UInt64] = [:]

    /// - Parameter rowsMin: The minimum number of rows to scan, even if the range is shorter.
    /// - Parameter rowsMax: The maximum number of rows that a count scans.
    init(
        from lower: StreamPosition,
        to end: StreamPosition,
        in rows: RoomRows,
        _ room: PushRoom,
        _ parsed: PushEventCache,
        rowsMin: Int,
        rowsMax: Int,
        budget: UnreadBudget
    ) throws {
        start = end
        var reachedStart = true
        try rows.timeline(from: .zero, to: end, reverse: true) { scanned in
            if rowCount == rowsMax { reachesAll = true }
            let isEnough = scanned.position < lower && rowCount >= rowsMin
            guard !reachesAll, !isEnough, try take(scanned, in: rows, room, parsed, budget) else {
                reachedStart = false
                return false
            }
            rowCount += 1
            start = scanned.position
            return true
        }
        if reachedStart { start = .zero }
    }

    /// Evaluates one event by the same rules as `UnreadScan`. Returns false if it exceeds a limit.
    private mutating func take(
        _ scanned: RoomRows.ScannedEvent,
        in rows: RoomRows,
        _ room: PushRoom,
        _ parsed: PushEventCache,
        _ budget: UnreadBudget
    ) throws -> Bool {
        guard let header = scanned.header, !header.hasType("m.room.member"),
            let metadata = header.relationStatus, !metadata.isRedacted
        else { return true }
        let event = try scanned.render()
        let pushEvent = parsed.parsed(event, in: rows)
        let users = [event.sender] + (pushEvent?.mentionedUsers ?? [])
        guard events.count < Self.eventsMax, exceptions.count + users.count <= Self.eventsMax,
            !users.contains(.anonymous),
            wordBytes < Self.wordBytesMax,
            budget.spend(UnreadBudget.parsingWork(bytes: event.content.count))
        else {
            isFull = true
            return false
        }
        for user in users where exceptions[user] == nil {
            exceptions[user] = event.position
        }
        guard let pushEvent else { return true }
        let recipient = PushRecipient(.anonymous)
        let outcome = PushRuleSet.defaults.evaluate(pushEvent, in: room, for: recipient)
        if outcome.notifies || pushEvent.legacyMentionWords != nil {
            wordBytes += pushEvent.legacyMentionWords?.cost ?? 0
            events.append(
                Event(
                    position: scanned.position,
                    thread: event.threadRoot,
                    notifies: outcome.notifies,
                    highlights: outcome.highlights,
                    words: pushEvent.legacyMentionWords
                )
            )
        }
        return true
    }

    /// Returns one user's notifications, or nil if they cannot be derived from the shared results.
    ///
    /// - Parameter count: Counts the event at a position, which may name the user.
    func chunks(
        for userID: UserID,
        _ recipient: RoomRecipient,
        having read: ReadPositions,
        count: (StreamPosition) throws -> UnreadCounts
    ) throws -> [UnreadChunks.UnreadChunk]? {
        let unread = StreamPosition(read.floor).next
        guard start <= unread || reachesAll, exceptions[userID] ?? 0 <= read.floor else {
            return nil
        }
        var chunks: [UnreadChunks.UnreadChunk] = []
        for event in events {
            guard event.position >= unread else { break }
            guard !read.hasRead(event.position.raw, thread: event.thread) else { continue }
            var chunk = UnreadChunks.UnreadChunk(event.position)
            if try recipient.mayBeNamed(in: event.words, at: event.position) {
                chunk.counts = try count(event.position)
            } else if event.notifies {
                chunk.counts.add(thread: event.thread, highlights: event.highlights)
            }
            chunks.append(chunk)
        }
        return chunks
    }

    /// The approximate memory size in bytes.
    var cost: Int { 256 + events.count * 48 + exceptions.count * 96 + wordBytes }
}

extension UserID {
    /// A reader that is not any user, for results that are computed once and shared by all users.
    /// No account has this ID, but an event can still mention it.
    static let anonymous = UserID(trusted: "")
}
