import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// A view of a room for one reader. It determines which events and which state the reader may see.
///
/// It applies history visibility and two further rules. An external account sees nothing of a room
/// unless it has joined or is invited. A user who has forgotten a room sees only what every user sees.
struct RoomAccess {
    let rows: RoomRows
    let userID: UserID
    /// All memberships of the reader, including those that no longer give access.
    let memberships: [VisibilityTimeline.Change<Membership>]
    let visible: VisibilityTimeline
    /// State is shown as of immediately before this position. Nil means the current state.
    let stateEnd: StreamPosition?
    /// The room's change indexes from the change feed, taken before any row was read. Nil if they
    /// are unknown.
    let changeIndexes: RoomChangeIndexes?
    let lastRelated: LastRelated

    /// - Parameter view: Provides the reader's account, which is read only if the reader has not joined.
    init(
        _ rows: RoomRows,
        userID: UserID,
        in view: ReadView,
        changeIndexes: RoomChangeIndexes? = nil
    ) throws {
        self.rows = rows
        self.userID = userID
        memberships = try rows.memberships(of: userID)
        var (effective, settings) = (memberships, try rows.visibilities())
        let membership = memberships.last?.value
        if membership != .join {
            if membership != .invite, try view.isExternal(userID) {
                (effective, settings) = ([], [])
            } else if try view.home(of: userID).membership(userID, rows.roomID)?.isForgotten == true
            {
                effective = []
            }
        }
        visible = VisibilityTimeline(visibility: settings, membership: effective)
        stateEnd = Self.stateEnd(effective)
        self.changeIndexes = changeIndexes
        lastRelated = LastRelated()
    }

    /// Creates the view from a cached entry. The room must have had no events since.
    init(
        _ rows: RoomRows,
        userID: UserID,
        _ known: CachedRoomAccess,
        changeIndexes: RoomChangeIndexes
    ) {
        self.rows = rows
        self.userID = userID
        memberships = known.memberships
        visible = known.visible
        stateEnd = nil
        lastRelated = known.lastRelated
        self.changeIndexes = changeIndexes
    }

    /// Returns the position after the event with which the user last left. Returns nil if the user
    /// is joined or has never joined.
    private static func stateEnd(
        _ memberships: [VisibilityTimeline.Change<Membership>]
    ) -> StreamPosition? {
        guard let join = memberships.lastIndex(where: { $0.value == .join }),
            join + 1 < memberships.count
        else { return nil }
        return StreamPosition(memberships[join + 1].position).next
    }

    var isJoined: Bool { visible.membership == .join }

    func permits(_ event: RenderedEvent) -> Bool { visible.permits(event.position) }

    /// Returns whether the reader may see every event from `first` to `last`.
    func permitsAll(from first: StreamPosition, to last: StreamPosition) -> Bool {
        visible.readable.contains { $0.lowerBound <= first.raw && last.raw <= $0.upperBound }
    }

    /// Returns `point` if it directly follows a visible event, and otherwise the start of the next
    /// visible range. This prevents the reader from learning the state within a hidden range.
    func visibleEnd(_ point: StreamPosition) -> StreamPosition {
        if point.raw > 0, visible.permits(point.raw - 1) { return point }
        return visible.firstReadable(atOrAfter: point.raw).map { StreamPosition($0) } ?? point
    }

    /// Visits the state as of immediately before `point`, as far as the reader may see it.
    ///
    /// A member, or any reader of a world-readable room, sees the state at every readable position.
    /// A former member sees no state from after leaving. Other readers see only the state events
    /// that they may read individually.
    func state(
        before point: StreamPosition,
        _ range: RoomRows.StateRange,
        _ body: (RenderedEvent) throws -> Bool
    ) throws {
        guard let end = knownEnd(point) else {
            return try rows.state(before: point, range) { try permits($0) ? body($0) : true }
        }
        try rows.state(before: end, range, body)
    }

    /// Returns one state event as of immediately before `point`, under the same visibility rules.
    func state(
        _ type: ByteString,
        _ stateKey: ByteString,
        before point: StreamPosition
    ) throws -> RenderedEvent? {
        let end = knownEnd(point)
        let event = try rows.state(type, stateKey, before: end ?? point)
        return end != nil || event.map(permits) == true ? event : nil
    }

    /// Returns the position at which the full state is read for `point`, or nil if the reader may
    /// see only individual events.
    private func knownEnd(_ point: StreamPosition) -> StreamPosition? {
        let end = visibleEnd(point)
        if isJoined || visible.visibility == .worldReadable { return end }
        return stateEnd.map { min(end, $0) }
    }

    /// Returns the user's membership at an event. For the user's own member event, this is the
    /// resulting membership.
    func membership(at position: UInt64) -> Membership {
        memberships.last { $0.position <= position }?.value ?? .leave
    }

    /// Returns the event with its reader-specific data.
    func extras(_ event: RenderedEvent, for requester: Requester) throws -> EventExtras {
        var extras = EventExtras(event)
        if event.device == requester.deviceID, event.sender == requester.userID {
            extras.transactionID = event.transactionID
        }
        extras.membership = membership(at: event.position).name
        extras.redactedBecause = try redaction(of: event)
        if event.isState, let before = try rows.state(replacedBy: event) {
            // A member may see the state that any visible event replaced. Other readers see it only
            // if it is itself visible.
            if permits(before) || isJoined && permits(event) {
                extras.replaced = before
            }
        }
        return extras
    }

    /// Returns the event's redaction if the reader may see it. A former member sees the content as
    /// redacted but does not receive a later redaction event.
    private func redaction(of event: RenderedEvent) throws -> RenderedEvent? {
        guard let id = event.redactedBy, let redaction = try rows.event(id) else { return nil }
        return permits(redaction) ? redaction : nil
    }

    /// Returns an event in the form used in a full room state.
    func stateExtras(_ event: RenderedEvent) throws -> EventExtras {
        EventExtras(event, redactedBecause: try redaction(of: event))
    }

    /// Visits the visible events with `lower ≤ position < upper`, skipping hidden ranges.
    ///
    /// - Parameter jump: Called before each hidden range that follows a visible one or is at the
    ///   far end. Returns false to stop.
    /// - Parameter body: Returns false to stop.
    func timeline(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        jump: (Range<StreamPosition>) throws -> Bool = { _ in true },
        _ body: (RoomRows.ScannedEvent) throws -> Bool
    ) throws {
        try readable(from: lower, to: upper, reverse: reverse, jump: jump) { start, end in
            var shouldContinue = true
            try rows.timeline(from: start, to: end, reverse: reverse) {
                shouldContinue = try body($0)
                return shouldContinue
            }
            return shouldContinue
        }
    }

    /// Like `timeline`, but visits whole visible ranges instead of events.
    func readable(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        jump: (Range<StreamPosition>) throws -> Bool = { _ in true },
        _ body: (_ start: StreamPosition, _ end: StreamPosition) throws -> Bool
    ) throws {
        var reached: StreamPosition?
        func jumps(to point: StreamPosition) throws -> Bool {
            guard let reached, reached != point else { return true }
            return try jump(min(reached, point)..<max(reached, point))
        }
        let ranges = visible.readable.filter {
            $0.upperBound >= lower.raw && $0.lowerBound < upper.raw
        }
        for range in reverse ? ranges.reversed() : ranges {
            let start = max(lower, StreamPosition(range.lowerBound))
            let end =
                range.upperBound >= upper.raw ? upper : StreamPosition(range.upperBound + 1)
            guard try jumps(to: reverse ? end : start) else { return }
            reached = reverse ? start : end
            guard try body(start, end) else { return }
        }
        _ = try jumps(to: reverse ? lower : upper)
    }
}
