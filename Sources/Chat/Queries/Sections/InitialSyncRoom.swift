import Homeserver
import MatrixModel
import Primitives
import Sync
import Synchronization

/// A copy of the rows of a room that initial syncs read, shared by all users, all filters and both
/// kinds of sync.
///
/// `RoomRows` answers from the copy where it can, and reads the state store for the rest. Each
/// reader's section is therefore built by the same rules as without the copy.
final class InitialSyncRoom: Sendable {
    /// The amount of a room that a request needs.
    struct Scope {
        /// The number of members up to which all are copied, if the request needs all.
        static let membersMax: UInt32 = 100
        /// The number of members up to which one scan of all is cheaper than reading the needed ones.
        static let fewMembersMax: UInt32 = 16

        /// The number of newest events whose senders and replaced state are copied.
        let events: Int
        let hasAllMembers: Bool

        init(events: Int, wantsAllMembers: @autoclosure () -> Bool, _ head: RoomHeadRow) {
            let members = head.counts.members
            self.events = min(events, CopiedTimeline.eventsMax - 1)
            hasAllMembers =
                members <= Self.fewMembersMax || members <= Self.membersMax && wantsAllMembers()
        }

        /// Returns the number of events to copy. One more than the limit shows that a timeline is
        /// limited, and a few more cover most unread counts. A short room is copied whole.
        func timelineCount(_ head: RoomHeadRow) -> Int {
            max(events + 1, head.depth <= 32 ? 32 : 8)
        }
    }

    /// The room's row, which never changes.
    let room: RoomRow
    /// The version of the room that was copied.
    let head: RoomHeadRow
    /// A log index up to which `head` includes all changes.
    let index: LogIndex
    let timeline: CopiedTimeline
    let state: CopiedState
    private let scope: Scope
    /// The member events of the newest events' senders that `state` lacks.
    private let senders: [StateSlot: CopiedEvent]
    private let knownBump: Mutex<WallTime?>

    /// Copies a room from a view's rows.
    ///
    /// - Parameter previous: Another copy of the room. If only messages and receipts have arrived
    ///   since, its rows are not read again.
    init(
        _ rows: RoomRows,
        _ head: RoomHeadRow,
        index: LogIndex,
        _ wanted: Scope,
        reusing previous: InitialSyncRoom?
    ) throws {
        var known: [StateSlot: CopiedEvent] = [:]
        if let previous, previous.covers(wanted), let later = try previous.timeline(rows, head) {
            (timeline, state, scope) = (later, previous.state, previous.scope)
            known = previous.senders
        } else {
            // Otherwise two kinds of request could replace each other's copy forever.
            scope = Scope(
                events: max(wanted.events, previous?.scope.events ?? 0),
                wantsAllMembers: wanted.hasAllMembers || previous?.scope.hasAllMembers == true,
                head
            )
            timeline = try CopiedTimeline(rows, head, from: .zero, count: scope.timelineCount(head))
            state = try CopiedState(rows, head, timeline, scope)
        }
        var senders: [StateSlot: CopiedEvent] = [:]
        for event in timeline.events.suffix(scope.events) {
            let slot = StateSlot(memberOf: event.sender)
            guard state.current[slot] == nil, senders[slot] == nil else { continue }
            senders[slot] = try known[slot] ?? rows.withCurrentState(slot, CopiedEvent.init)
        }
        let isSame = previous?.hasEvents(of: head) == true
        knownBump = Mutex(isSame ? previous?.knownBump.withLock { $0 } : nil)
        room = rows.room
        self.head = head
        self.index = index
        self.senders = senders
    }

    private func hasEvents(of other: RoomHeadRow) -> Bool {
        head.lastPosition == other.lastPosition && head.lastEventID == other.lastEventID
            && head.lastExpiry == other.lastExpiry
    }

    /// Returns the timeline at a later head, or nil if the copied rows may have changed.
    private func timeline(_ rows: RoomRows, _ later: RoomHeadRow) throws -> CopiedTimeline? {
        if hasEvents(of: later) { return timeline }
        guard head.lastPosition < later.lastPosition, head.lastExpiry == later.lastExpiry
        else { return nil }
        let lower = head.lastPosition.next
        let added = try CopiedTimeline(rows, later, from: lower, count: CopiedTimeline.eventsMax)
        guard added.start == lower,
            added.events.allSatisfy({ $0.slot == nil && $0.redactionID == nil })
        else { return nil }
        var extended = timeline
        extended.append(added, keeping: scope.timelineCount(later))
        return extended
    }

    func covers(_ wanted: Scope) -> Bool {
        timeline.start == .zero && state.hasAll(ofType: "m.room.member")
            || wanted.events <= scope.events && (scope.hasAllMembers || !wanted.hasAllMembers)
    }

    // The following lookups return nil for an event that is not in the copy.

    func currentEvent(_ slot: StateSlot) -> CopiedEvent? { state.current[slot] ?? senders[slot] }

    func event(at position: StreamPosition) -> CopiedEvent? {
        (position < timeline.start ? state.replaced : timeline.events)
            .last { $0.position == position }
    }

    func redaction(_ eventID: EventID) -> CopiedEvent? {
        timeline.events.last { $0.redactionID == eventID }
    }

    /// Returns the time of the last bumping event. Only the first call runs `find`, which may have
    /// to scan the joins of many members.
    func bumpedAt(_ find: () throws -> WallTime) rethrows -> WallTime {
        if let known = knownBump.withLock({ $0 }) { return known }
        let found = try find()
        knownBump.withLock { $0 = found }
        return found
    }

    /// The approximate memory size in bytes.
    var cost: Int {
        let others = timeline.events.filter { $0.slot.flatMap { state.current[$0] } !== $0 }
        return (others + senders.values).reduce(1_024 + state.cost) { $0 + $1.cost }
    }
}

/// A cache of the rows that initial syncs read, bounded by bytes. It must be emptied when the rows
/// of a partition are replaced.
final class InitialSyncRoomCache: Sendable {
    private struct Shard: Sendable {
        var rooms: CostBoundedCache<RoomID, InitialSyncRoom>
        var receipts: CostBoundedCache<RoomID, InitialReceipts>
        /// The number of calls of `removeAll`. A copy that was begun before one is not cached.
        var epoch = 0
    }

    private let shards: Shards<Shard>

    /// - Parameter bytes: The approximate memory limit.
    init(bytes: Int) {
        // There are few shards, so that each is big enough for a large room.
        let parts = 4
        let quarter = bytes / parts / 4
        let empty = Shard(rooms: .init(max: 3 * quarter), receipts: .init(max: quarter))
        shards = Shards(parts, of: empty)
    }

    /// Returns the room's entries, which may be stale, and the epoch to pass to `keep`.
    func find(
        _ roomID: RoomID
    ) -> (room: InitialSyncRoom?, receipts: InitialReceipts?, epoch: Int) {
        shards.withLock(of: roomID) { ($0.rooms.find(roomID), $0.receipts.find(roomID), $0.epoch) }
    }

    func keep(_ room: InitialSyncRoom, _ roomID: RoomID, epoch: Int) {
        let cost = room.cost
        shards.withLock(of: roomID) {
            if $0.epoch == epoch { $0.rooms.keep(room, roomID, cost: cost) }
        }
    }

    func keep(_ receipts: InitialReceipts, _ roomID: RoomID, epoch: Int) {
        shards.withLock(of: roomID) {
            if $0.epoch == epoch { $0.receipts.keep(receipts, roomID, cost: receipts.cost) }
        }
    }

    func removeAll() {
        shards.forEach {
            $0.rooms.removeAll()
            $0.receipts.removeAll()
            $0.epoch += 1
        }
    }
}

extension RenderedEvent {
    /// The user whose membership this event sets, or nil if it is not a member event.
    var member: UserID? {
        type == "m.room.member" ? stateKey.map { UserID(trusted: $0.raw) } : nil
    }
}
