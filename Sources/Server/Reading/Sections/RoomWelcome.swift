import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// What a room tells everybody to whom it is new, read and opened once for all who come while nothing is said in
/// it: after a move, or when a client was released that starts anew, that is everybody at once.
///
/// It is what somebody is told who was in all along. Whoever may not read all of that, or ignores somebody, reads for
/// themselves.
final class RoomWelcome: Sendable {
    /// Never changes.
    let room: RoomRow
    /// The room's last event: with the next one this is of the past.
    let last: StreamPosition
    /// But for what belongs to a reader: their own member event, heroes, receipts, what is unread.
    let section: RoomSection
    /// The state is told as it stood before this.
    let stateEnd: StreamPosition
    /// The oldest event that was looked at, zero for all: who may not read it has another timeline.
    let lowest: StreamPosition
    /// What the timeline's events take in an answer.
    let timelineBytes: Int
    /// Redactions of what the state tells. Not everybody may know of them.
    let redactions: [UInt64]
    let visibilities: [VisibilityTimeline.Change<HistoryVisibility>]
    /// Whose member events are among the state; nil where nobody's is added for one reader.
    let introduced: Set<UserID>?
    /// Whom heroes are picked from; nil where the room has a name.
    let firstMembers: [(userID: UserID, isPresent: Bool)]?
    /// Their member events, where they are told.
    let heroes: [UserID: EventExtras]
    /// As push rules see it.
    let judged: UnreadCounter.Room

    init(
        room: RoomRow,
        last: StreamPosition,
        section: RoomSection,
        stateEnd: StreamPosition,
        lowest: StreamPosition,
        visibilities: [VisibilityTimeline.Change<HistoryVisibility>],
        introducesMembers: Bool,
        firstMembers: [(userID: UserID, isPresent: Bool)]?,
        heroes: [UserID: EventExtras],
        judged: UnreadCounter.Room
    ) {
        self.room = room
        self.last = last
        self.section = section
        self.stateEnd = stateEnd
        self.lowest = lowest
        self.visibilities = visibilities
        self.firstMembers = firstMembers
        self.heroes = heroes
        self.judged = judged
        timelineBytes = section.timeline.reduce(0) { $0 + $1.event.members.count }
        redactions = (section.state + heroes.values).compactMap { $0.redactedBecause?.position }
        introduced = introducesMembers ? Set(section.state.compactMap(\.event.member)) : nil
    }

    /// Roughly what it takes in memory, in bytes.
    var cost: Int {
        (section.timeline + section.state + heroes.values).reduce(2_048) { cost, extras in
            cost + extras.event.cost + (extras.replaced?.cost ?? 0)
                + (extras.redactedBecause?.cost ?? 0)
        }
    }
}

/// All receipts of a room that everybody may see, written once for all to whom it is new.
struct PublicReceipts: Sendable {
    /// When any receipt of the room changed last.
    let lastReceipt: LogIndex
    let events: [[UInt8]]
    /// Who has some that only they may see.
    let exceptions: Set<UserID>

    var cost: Int { events.reduce(256) { $0 + $1.count } + exceptions.count * 96 }
}

/// The welcomes of rooms that several came to lately. They hold opened content: empty it when keys are destroyed.
final class RoomWelcomes: Sendable {
    struct Key: Hashable {
        let roomID: RoomID
        let filter: FilterBox

        static func == (a: Key, b: Key) -> Bool {
            a.filter === b.filter && a.roomID == b.roomID
        }

        func hash(into hasher: inout Hasher) {
            hasher.combine(roomID)
            hasher.combine(ObjectIdentifier(filter))
        }
    }

    enum Known: Sendable {
        /// Somebody came when this was the room's last event. It is worth a welcome once another one does.
        case asked(StreamPosition)
        case welcome(RoomWelcome)
    }

    private struct Books: Sendable {
        var known: RecentCosts<Key, Known>
        var round: UInt64 = 0
    }

    private let books: Shards<Books>
    private let receipts: Shards<RecentCosts<RoomID, PublicReceipts>>

    /// - Parameter bytes: about how much memory to take at most.
    init(bytes: Int) {
        // Few, so that large rooms have their place, too.
        let parts = 4
        books = Shards(parts, of: Books(known: RecentCosts(max: bytes / parts / 4 * 3)))
        receipts = Shards(parts, of: RecentCosts(max: bytes / parts / 4))
    }

    /// - Returns: With it the round: `keep` refuses what was opened under an earlier one.
    func find(_ key: Key) -> (known: Known?, round: UInt64) {
        books.withLock(of: key) { ($0.known.find(key), $0.round) }
    }

    func keep(_ known: Known, _ key: Key, round: UInt64) {
        // A filter that hardly anybody uses stays for this alone.
        var cost = 256 + key.filter.bytes * 8
        if case .welcome(let welcome) = known { cost += welcome.cost }
        books.withLock(of: key) { books in
            guard books.round == round else { return }
            books.known.keep(known, key, cost: cost)
        }
    }

    func receipts(
        of roomID: RoomID,
        asOf lastReceipt: LogIndex,
        _ read: () throws -> PublicReceipts
    ) rethrows -> PublicReceipts {
        let known = receipts.withLock(of: roomID) { $0.find(roomID) }
        if let known, known.lastReceipt == lastReceipt { return known }
        let made = try read()
        receipts.withLock(of: roomID) { $0.keep(made, roomID, cost: made.cost) }
        return made
    }

    func removeAll() {
        books.forEach { books in
            books.known.removeAll()
            books.round += 1
        }
        receipts.forEach { $0.removeAll() }
    }
}

extension RenderedEvent {
    /// The user whose membership this event sets, or nil if it is not a member event.
    var member: UserID? {
        type == "m.room.member" ? stateKey.map { UserID(trusted: $0.raw) } : nil
    }
}
