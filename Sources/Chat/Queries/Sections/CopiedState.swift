import Homeserver
import MatrixModel
import Primitives

/// A copy of the room state that initial syncs need. It is valid until the room's next state event,
/// redaction or expiry.
///
/// Of a large room, it contains only the members that the newest events or the room's name involve.
struct CopiedState: Sendable {
    private static let costMax = 512 << 10
    /// The number of state keys above which one scan of a small room's whole history is cheaper than
    /// a scan for each key.
    private static let separateHistoriesMax = 4

    /// The range of which `ordered` contains every event. Nil if the state is too large.
    private var range: RoomRows.StateRange?
    /// The current events in `range`, ordered by type and state key.
    private var ordered: [CopiedEvent] = []
    /// The events of `ordered`, and some further current events.
    private(set) var current: [StateSlot: CopiedEvent] = [:]
    /// The events that the newest events replaced, unless they are in the copied timeline.
    private(set) var replaced: [CopiedEvent] = []
    let history: StateHistory
    /// A list that contains the heroes for any reader. It can be nil if the room has had a name.
    private(set) var heroCandidates: [HeroCandidate]?

    /// The approximate memory size in bytes.
    var cost: Int { (current.values + replaced).reduce(history.cost) { $0 + $1.cost } }

    /// Reads the state. If the timeline is the whole room, it contains all state and no row is read.
    init(
        _ rows: RoomRows,
        _ head: RoomHeadRow,
        _ timeline: CopiedTimeline,
        _ scope: InitialSyncRoom.Scope
    ) throws {
        let changes = timeline.events.filter { $0.slot != nil }
        // The history records an event's content from before its redaction.
        if timeline.start == .zero, !changes.contains(where: \.isRedacted) {
            history = StateHistory(timeline: changes)
            addMissing(changes)
            (range, ordered) = (.everything, current.sorted { $0.key < $1.key }.map(\.value))
            heroCandidates = history.members
            return
        }
        let newest = timeline.events.suffix(scope.events)
        let slots = Set(newest.compactMap(\.slot) + [StateSlot("m.room.history_visibility")])
        let readsWhole =
            scope.hasAllMembers
            || slots.count > Self.separateHistoriesMax
                && head.counts.members <= InitialSyncRoom.Scope.membersMax
        history = try (readsWhole ? StateHistory(of: rows) : nil) ?? .init(of: slots, in: rows)
        try read(scope.hasAllMembers ? .everything : .allButMembers, from: rows)
        addMissing(changes)
        for event in newest {
            let previous = event.slot.flatMap { history[$0] }?.last { $0.position < event.position }
            guard let previous, previous.position < timeline.start,
                let copy = try rows.withEvent(at: previous.position, CopiedEvent.init)
            else { continue }
            replaced.append(copy)
        }
        try addHeroes(from: rows)
    }

    private mutating func read(_ wanted: RoomRows.StateRange, from rows: RoomRows) throws {
        var (found, costLeft) = ([CopiedEvent](), Self.costMax)
        try rows.currentState(wanted) {
            let event = try CopiedEvent($0)
            found.append(event)
            costLeft -= event.cost
            return costLeft >= 0
        }
        guard costLeft >= 0 else { return }
        (range, ordered) = (wanted, found)
        addMissing(found)
    }

    /// Adds the last of `events` for each state key that has no current event yet.
    private mutating func addMissing(_ events: [CopiedEvent]) {
        current.reserveCapacity(events.count)
        for event in events.reversed() {
            if let slot = event.slot, current[slot] == nil { current[slot] = event }
        }
    }

    private mutating func addHeroes(from rows: RoomRows) throws {
        let names = [StateField.name, .alias].map { StateSlot($0.type.raw) }
        guard range != nil, names.allSatisfy({ current[$0] == nil }) else {
            heroCandidates = history.members
            return
        }
        let candidates = try rows.heroCandidates(among: history.members)
        heroCandidates = candidates
        for slot in candidates.map({ StateSlot(memberOf: $0.userID) }) where current[slot] == nil {
            current[slot] = try rows.withCurrentState(slot, CopiedEvent.init)
        }
    }

    /// Returns whether `current` contains every event of a type.
    func hasAll(ofType type: ByteString) -> Bool {
        range == .everything || range == .allButMembers && type != "m.room.member"
    }

    /// Returns the current events of a range in order, or nil if the copy lacks some.
    func events(in wanted: RoomRows.StateRange) -> [CopiedEvent]? {
        switch wanted {
        case range: ordered
        case .everything: nil
        case .members: events(in: .type("m.room.member"))
        case .allButMembers: range == nil ? nil : ordered.filter { $0.slot?.isMember == false }
        case .type(let type):
            hasAll(ofType: type)
                ? ordered.filter { $0.slot?.type.sameBytes(as: type.raw) == true } : nil
        }
    }
}
