import ChangeFeeds
import MatrixModel
import Primitives
import Projections
import Sync
import Synchronization

/// Stretches of rooms' histories that somebody read lately, opened: whoever was away scrolls back through the same
/// ones.
///
/// A stretch is every event from one place to another. Only a redaction changes what was said: the feed knows the
/// last one of each room, and with the next one nothing that was kept of the room is found any more. They hold
/// opened content: empty them when keys are destroyed.
final class RoomHistories: Sendable {
    /// What a reader needs to find or keep something.
    struct Pass: Sendable {
        let roomID: RoomID
        /// The latest entry that emptied an event of the room. The reader's rows have it.
        fileprivate let redaction: LogIndex
        fileprivate let round: UInt64
    }

    private struct Books: Sendable {
        var rooms: [RoomID: RoomHistory] = [:]
        /// What was of use in this turn costs so much.
        var cost = 0
        var turn = 0
        var round: UInt64 = 0

        /// What was of use since the last time stays.
        mutating func dropUnused() {
            for (roomID, var history) in rooms {
                history.stretches.removeAll { $0.turn < turn }
                rooms[roomID] = history.stretches.isEmpty ? nil : history
            }
            turn += 1
            cost = 0
        }
    }

    private let costMax: Int
    private let books = Mutex(Books())

    /// - Parameter bytes: about how much memory to take at most.
    init(bytes: Int) { costMax = bytes / 2 }

    /// For what is opened from now on. Nil where a view may lack a redaction that the feed knows of, or the feed
    /// one that is in the view.
    func pass(for access: RoomAccess, in view: ReadView) -> Pass? {
        guard let redaction = access.standing?.lastRedaction,
            redaction <= view.applied(access.rows.reader.partition)
        else { return nil }
        let round = books.withLock { $0.round }
        return Pass(roomID: access.rows.roomID, redaction: redaction, round: round)
    }

    /// What is known where a reader goes on who wants all between two places.
    func find(
        from start: StreamPosition,
        to end: StreamPosition,
        reverse: Bool,
        _ pass: Pass
    ) -> RoomHistory.Found {
        books.withLock { books in
            guard let room = books.rooms.index(forKey: pass.roomID),
                books.rooms.values[room].redaction == pass.redaction
            else { return .nothing(start..<end) }
            let turn = books.turn
            return books.rooms.values[room].find(
                from: start,
                to: end,
                reverse: reverse,
                turn: turn,
                &books.cost
            )
        }
    }

    func keep(_ stretch: RoomHistory.Stretch, _ pass: Pass) {
        books.withLock { books in
            guard books.round == pass.round, stretch.start < stretch.end,
                !stretch.events.isEmpty || books.rooms[pass.roomID] != nil
            else { return }
            let turn = books.turn
            books.rooms[pass.roomID, default: RoomHistory(redaction: pass.redaction)]
                .keep(stretch, asOf: pass.redaction, turn: turn, &books.cost)
            if books.cost > costMax { books.dropUnused() }
        }
    }

    func removeAll() {
        books.withLock { $0 = Books(round: $0.round + 1) }
    }
}

/// What is kept of one room.
struct RoomHistory: Sendable {
    struct Stretch: Sendable {
        fileprivate(set) var start: StreamPosition
        fileprivate(set) var end: StreamPosition
        /// Oldest first.
        private(set) var events: [RenderedEvent]
        private(set) var cost: Int
        /// When it was last of use.
        fileprivate(set) var turn = 0

        init(_ events: [RenderedEvent], from start: StreamPosition, to end: StreamPosition) {
            self.start = start
            self.end = end
            self.events = events
            cost = events.reduce(128) { $0 + $1.cost }
        }

        func events(
            from lower: StreamPosition,
            to upper: StreamPosition
        ) -> ArraySlice<RenderedEvent> {
            events[index(of: lower)..<index(of: upper)]
        }

        /// The first event from a place on.
        private func index(of place: StreamPosition) -> Int {
            if place <= start { return 0 }
            if place >= end { return events.count }
            var (low, high) = (0, events.count)
            while low < high {
                let middle = (low + high) / 2
                if events[middle].position < place.raw { low = middle + 1 } else { high = middle }
            }
            return low
        }

        /// Pages begin anywhere: without this there would be many short ones.
        fileprivate func joins(_ next: Stretch) -> Bool {
            end == next.start
                && (events.isEmpty || next.events.isEmpty
                    || events.count + next.events.count <= RoomHistory.eventsMax)
        }

        fileprivate mutating func join(_ next: Stretch) {
            end = next.end
            events += next.events
            cost += next.cost
        }
    }

    enum Found {
        case stretch(Stretch)
        /// Nothing is known of what comes first.
        case nothing(Range<StreamPosition>)
    }

    /// Of a stretch, which is kept or dropped as a whole.
    static let eventsMax = 128

    private(set) var redaction: LogIndex
    /// In their order, none over another.
    fileprivate(set) var stretches: [Stretch] = []

    init(redaction: LogIndex) { self.redaction = redaction }

    /// The first stretch that ends behind a place.
    private func index(after place: StreamPosition) -> Int {
        var (low, high) = (0, stretches.count)
        while low < high {
            let middle = (low + high) / 2
            if stretches[middle].end <= place { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// - Parameter cost: of all that was of use in this turn.
    fileprivate mutating func find(
        from start: StreamPosition,
        to end: StreamPosition,
        reverse: Bool,
        turn: Int,
        _ cost: inout Int
    ) -> Found {
        var index = index(after: reverse ? end : start)
        if reverse {
            if index == stretches.count || stretches[index].start >= end { index -= 1 }
            guard index >= 0 else { return .nothing(start..<end) }
            let known = stretches[index].end
            if known < end { return .nothing(max(start, known)..<end) }
        } else {
            guard index < stretches.count else { return .nothing(start..<end) }
            let known = stretches[index].start
            if known > start { return .nothing(start..<min(end, known)) }
        }
        use(index, turn, &cost)
        return .stretch(stretches[index])
    }

    private mutating func use(_ index: Int, _ turn: Int, _ cost: inout Int) {
        guard stretches[index].turn != turn else { return }
        stretches[index].turn = turn
        cost += stretches[index].cost
    }

    fileprivate mutating func keep(
        _ stretch: Stretch,
        asOf redaction: LogIndex,
        turn: Int,
        _ cost: inout Int
    ) {
        guard self.redaction <= redaction else { return }
        if self.redaction < redaction { self = RoomHistory(redaction: redaction) }
        let index = index(after: stretch.start)
        // Where somebody else was sooner, theirs stays.
        guard index == stretches.count || stretches[index].start >= stretch.end else { return }
        if index > 0, stretches[index - 1].joins(stretch) {
            use(index - 1, turn, &cost)
            stretches[index - 1].join(stretch)
        } else if index < stretches.count, stretch.joins(stretches[index]) {
            use(index, turn, &cost)
            var joined = stretch
            joined.turn = turn
            joined.join(stretches[index])
            stretches[index] = joined
        } else {
            guard !stretch.events.isEmpty else { return }
            stretches.insert(stretch, at: index)
            stretches[index].turn = turn
        }
        cost += stretch.cost
    }
}
