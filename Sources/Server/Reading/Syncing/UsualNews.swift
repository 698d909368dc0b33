import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// Which of a room's newest events notify somebody who left the rules as they are and read none of them: judged
/// once for all those, however far each of them has read.
struct UsualNews: Sendable {
    struct Event: Sendable {
        let position: StreamPosition
        let thread: EventID?
        let highlights: Bool
    }

    static let eventsMax = 1_024

    /// All events from here on were judged.
    private(set) var start: StreamPosition
    /// Of older ones no more can be said.
    private(set) var isFull = false
    /// They reach as far back as anybody's count does.
    private(set) var reachesAll = false
    private(set) var rowCount = 0
    /// Newest first.
    private(set) var events: [Event] = []
    /// Where those who spoke or were mentioned last did or were: what is before that notifies them otherwise.
    private(set) var exceptions: [UserID: UInt64] = [:]

    /// - Parameters:
    ///   - rowsMin: So many rows are gone over, though somebody asked for less.
    ///   - rowsMax: A count goes over no more.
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
        try rows.timeline(from: .zero, to: end, reverse: true) { passing in
            if rowCount == rowsMax { reachesAll = true }
            let isEnough = passing.position < lower && rowCount >= rowsMin
            guard !reachesAll, !isEnough, try take(passing, in: rows, room, parsed, budget) else {
                reachedStart = false
                return false
            }
            rowCount += 1
            start = passing.position
            return true
        }
        if reachedStart { start = .zero }
    }

    /// False where it is one too many. As `UnreadScan` takes them.
    private mutating func take(
        _ passing: RoomRows.Passing,
        in rows: RoomRows,
        _ room: PushRoom,
        _ parsed: PushEventCache,
        _ budget: UnreadBudget
    ) throws -> Bool {
        guard let glance = passing.glance, !glance.hasType("m.room.member"),
            let standing = glance.standing, !standing.isRedacted
        else { return true }
        let event = try passing.render()
        let judged = parsed.parsed(event, in: rows)
        let people = [event.sender] + (judged?.mentionedUsers ?? [])
        guard events.count < Self.eventsMax, exceptions.count + people.count <= Self.eventsMax,
            !people.contains(.nobody),
            budget.spend(UnreadBudget.parsingWork(bytes: event.content.count))
        else {
            isFull = true
            return false
        }
        for person in people where exceptions[person] == nil {
            exceptions[person] = event.position
        }
        guard let judged else { return true }
        let recipient = PushRecipient(.nobody)
        let outcome = PushRuleSet.defaults.evaluate(judged, in: room, for: recipient)
        if outcome.notifies {
            events.append(
                Event(
                    position: passing.position,
                    thread: event.threadRoot,
                    highlights: outcome.highlights
                )
            )
        }
        return true
    }

    /// What notifies one of them. Nil where that is not known from here.
    func pieces(for userID: UserID, having read: ReadPositions) -> [UnreadPieces.Piece]? {
        let unread = StreamPosition(read.floor).next
        guard start <= unread || reachesAll, exceptions[userID] ?? 0 <= read.floor else {
            return nil
        }
        var pieces: [UnreadPieces.Piece] = []
        for event in events {
            guard event.position >= unread else { break }
            guard !read.hasRead(event.position.raw, thread: event.thread) else { continue }
            var piece = UnreadPieces.Piece(event.position)
            piece.counts.add(thread: event.thread, highlights: event.highlights)
            pieces.append(piece)
        }
        return pieces
    }

    /// Roughly what it takes in memory, in bytes.
    var cost: Int { 256 + events.count * 48 + exceptions.count * 96 }
}

extension UserID {
    /// A reader that is not any user, for results that are computed once and shared by all users.
    /// No account has this ID, but an event can still mention it.
    static let nobody = UserID(trusted: "")
}
