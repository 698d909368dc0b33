import Keyspace
import Primitives
import Sync

/// The newest events of a range as a filter wants them, gathered newest first. Says when it has
/// enough.
struct TimelinePage {
    private let limit: Int
    private var bytesLeft: Int
    private var rowsLeft: Int
    /// Newest first while it is gathered, oldest first once it is `finished`.
    private(set) var events: [RenderedEvent] = []
    /// The oldest position that was looked at; nil for none.
    private(set) var start: StreamPosition?
    /// There is more below `start`.
    private(set) var isLimited = false
    /// State events at or above `start` that the filter left out.
    private(set) var hiddenState: [RenderedEvent] = []
    private(set) var touchesSummary = false

    /// - Parameters:
    ///   - limit: events that it holds at most.
    ///   - bytes: the first event that goes beyond is the last.
    ///   - rows: events that it may pass over in search of what is wanted.
    init(limit: Int, bytes: Int, rows: Int) {
        self.limit = limit
        bytesLeft = bytes
        rowsLeft = rows
    }

    /// An event that is wanted. False when there is no more room for it.
    mutating func add(_ event: RenderedEvent, at position: StreamPosition) -> Bool {
        guard events.count < limit, bytesLeft > 0 else {
            isLimited = true
            // Where none is wanted at all, the gap reaches over this one.
            if start == nil { start = position.next }
            return false
        }
        events.append(event)
        bytesLeft -= event.members.count
        start = position
        note(event)
        return true
    }

    /// An event that is not wanted. State is kept aside: it is part of what the client must know.
    /// False when enough was passed over.
    mutating func pass(
        at position: StreamPosition,
        cost: Int,
        state: () throws -> RenderedEvent?
    ) rethrows -> Bool {
        rowsLeft -= cost
        guard rowsLeft > 0 else {
            isLimited = true
            return false
        }
        if let event = try state() {
            hiddenState.append(event)
            note(event)
        }
        start = position
        return true
    }

    /// Ends above a stretch whose state the client has to learn first.
    mutating func stop(above position: StreamPosition) {
        isLimited = true
        start = start ?? position
    }

    func finished() -> TimelinePage {
        var page = self
        page.events.reverse()
        return page
    }

    /// State by which a room is shown in a list: with it, its summary is told anew.
    static func describesRoom(_ type: ByteString) -> Bool {
        switch type {
        case "m.room.member", "m.room.name", "m.room.avatar", "m.room.canonical_alias": true
        default: false
        }
    }

    private mutating func note(_ event: RenderedEvent) {
        if event.isState, Self.describesRoom(event.type) { touchesSummary = true }
    }
}
