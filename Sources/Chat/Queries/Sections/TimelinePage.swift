import Primitives
import Projections
import Sync

/// An accumulator for the newest events of a range that pass a filter. It receives events newest
/// first and reports when it is full.
struct TimelinePage {
    private let limit: Int
    private var bytesLeft: Int
    private var rowsLeft: Int
    /// The events, newest first during the scan and oldest first after `finished()`.
    private(set) var events: [RenderedEvent] = []
    /// The oldest position that was examined, or nil if none was.
    private(set) var start: StreamPosition?
    /// Whether there are more events before `start`.
    private(set) var isLimited = false
    /// The state events at or after `start` that the filter excluded.
    private(set) var hiddenState: [RenderedEvent] = []
    private(set) var touchesSummary = false

    /// - Parameter limit: The maximum number of events.
    /// - Parameter bytes: The size limit. The event that exceeds it is the last one.
    /// - Parameter rows: The maximum number of events to skip.
    init(limit: Int, bytes: Int, rows: Int) {
        self.limit = limit
        bytesLeft = bytes
        rowsLeft = rows
    }

    /// Adds an event that passed the filter. Returns false if the page was already full.
    mutating func add(_ event: RenderedEvent, at position: StreamPosition) -> Bool {
        guard events.count < limit, bytesLeft > 0 else {
            isLimited = true
            // If the limit is zero, the gap includes this event.
            if start == nil { start = position.next }
            return false
        }
        events.append(event)
        bytesLeft -= event.members.count
        start = position
        note(event)
        return true
    }

    /// Skips an event that the filter excluded. A state event is recorded separately, because the
    /// client still needs it. Returns false if the scan limit is reached.
    mutating func skip(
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

    /// Ends the page after a range whose state changes the client must receive first.
    mutating func stop(above position: StreamPosition) {
        isLimited = true
        start = start ?? position
    }

    consuming func finished() -> TimelinePage {
        var page = self
        page.events.reverse()
        return page
    }

    /// Returns whether a state event of this type affects the room summary, which must then be sent
    /// again.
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
