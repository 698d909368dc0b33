import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// One room's rows in one view, with the means to render them. Cheap to make.
struct RoomRows {
    let roomID: RoomID
    let room: RoomRow
    let reader: StateReader
    let renderer: EventRenderer
    let version: RoomVersion?

    init(_ roomID: RoomID, _ room: RoomRow, _ reader: StateReader, _ renderer: EventRenderer) {
        self.roomID = roomID
        self.room = room
        self.reader = reader
        self.renderer = renderer
        version = RoomVersion(rawValue: room.version)
    }

    private func render(
        _ event: UnsafeRawBufferPointer,
        at position: StreamPosition
    ) throws -> RenderedEvent {
        try renderer.render(
            event,
            at: position,
            in: reader.partition,
            roomID: roomID,
            version: version,
            thread: { try thread($0, of: position) }
        )
    }

    /// The root of the thread that an event is in. An edit or a reaction says of none, but is in the one of what it
    /// relates to.
    func thread(_ relation: Relation, of position: StreamPosition) throws -> EventID? {
        if relation.kind == Relation.thread { return relation.eventID }
        guard let place = try reader.location(of: relation.eventID), place.room == room.number
        else { return nil }
        return try reader[reader.keys.relation(room.number, place.position, position)]?.thread
            .map { EventID(trusted: $0.raw) }
    }

    // MARK: Timeline

    /// An event met on a scan: glance first, open only what is wanted.
    struct Passing {
        let position: StreamPosition
        fileprivate let event: UnsafeRawBufferPointer
        fileprivate let rows: RoomRows

        var glance: EventGlance? { EventGlance(event) }
        func render() throws -> RenderedEvent { try rows.render(event, at: position) }
    }

    /// Events with `lower ≤ position < upper`; `body` returns false to stop.
    func timeline(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ body: (Passing) throws -> Bool
    ) throws {
        guard lower < upper else { return }
        let keys = reader.keys
        try reader.scan(
            keys.timeline(room.number),
            from: keys.timeline(room.number, lower),
            to: keys.timeline(room.number, upper),
            reverse: reverse
        ) { key, value in
            guard let position = key.u64(), let event = TimelineRow.event(in: value) else {
                throw ReadFailure.doesNotOpen(roomID.raw)
            }
            return try body(Passing(position: StreamPosition(position), event: event, rows: self))
        }
    }

    func event(at position: StreamPosition) throws -> RenderedEvent? {
        let key = reader.keys.timeline(room.number, position).bytes
        return try reader.store.get(key, in: .state)?.withUnsafeBytes {
            guard let event = TimelineRow.event(in: $0) else {
                throw ReadFailure.doesNotOpen(roomID.raw)
            }
            return try render(event, at: position)
        }
    }

    func event(_ eventID: EventID) throws -> RenderedEvent? {
        guard let place = try reader.location(of: eventID), place.room == room.number else {
            return nil
        }
        return try event(at: place.position)
    }

    // MARK: State

    /// Where a state row's event stands, to be rendered.
    private func passing(_ value: UnsafeRawBufferPointer) throws -> Passing {
        guard let (position, event) = StateRow.parts(of: value) else {
            throw ReadFailure.doesNotOpen(roomID.raw)
        }
        return Passing(position: position, event: event, rows: self)
    }

    /// Current state events whose keys lie in `from ..< to`.
    private func currentState(
        from lower: [UInt8],
        to upper: [UInt8],
        _ body: (Passing) throws -> Bool
    ) throws {
        try reader.scan(from: lower, to: upper) { _, value in try body(passing(value)) }
    }

    enum StateRange {
        case everything
        case members
        case allButMembers
        case type(ByteString)
    }

    /// Current state events in the order of type and state key.
    func currentState(
        _ range: StateRange,
        _ body: (Passing) throws -> Bool
    ) throws {
        let all = reader.keys.currentState(room.number)
        let members = reader.keys.currentState(room.number, type: "m.room.member")
        switch range {
        case .everything: try currentState(from: all.bytes, to: all.end, body)
        case .members: try currentState(from: members.bytes, to: members.end, body)
        case .type(let type):
            let one = reader.keys.currentState(room.number, type: type)
            try currentState(from: one.bytes, to: one.end, body)
        case .allButMembers:
            var goesOn = true
            try currentState(from: all.bytes, to: members.bytes) {
                goesOn = try body($0)
                return goesOn
            }
            guard goesOn else { return }
            try currentState(from: members.end, to: all.end, body)
        }
    }

    /// The state as it stood right before `position`, in the order of type and state key: what is
    /// current and older, and for keys that changed since, what they held before. State keys
    /// never vanish, so nothing is missed.
    func state(
        before position: StreamPosition,
        _ range: StateRange,
        _ body: (RenderedEvent) throws -> Bool
    ) throws {
        try currentState(range) { passing in
            if passing.position < position { return try body(passing.render()) }
            guard let glance = passing.glance else { return true }
            let type = glance.typeText
            let event = try passing.render()
            guard position.raw > 0, let stateKey = event.stateKey,
                let older = try state(type, stateKey, before: position)
            else { return true }
            return try body(older)
        }
    }

    /// What a state key held right before `position`.
    func state(
        _ type: ByteString,
        _ stateKey: ByteString,
        before position: StreamPosition
    ) throws -> RenderedEvent? {
        guard position.raw > 0 else { return nil }
        let last = StreamPosition(position.raw - 1)
        guard let found = try reader.state(type, stateKey, in: room, at: last) else { return nil }
        return try event(at: found.position)
    }

    /// What a state key holds now.
    func currentState(_ type: ByteString, _ stateKey: ByteString = "") throws -> RenderedEvent? {
        let key = reader.keys.currentState(room.number, type, stateKey).bytes
        return try reader.store.get(key, in: .state)?.withUnsafeBytes {
            try passing($0).render()
        }
    }

    /// A state key as of `until`, exclusive; now when nil.
    func state(
        _ type: ByteString,
        _ stateKey: ByteString,
        until: StreamPosition?
    ) throws -> RenderedEvent? {
        guard let until else { return try currentState(type, stateKey) }
        return try state(type, stateKey, before: until)
    }

    // MARK: Histories

    func memberships(of userID: UserID) throws -> [VisibilityTimeline.Change<Membership>] {
        try reader.history(of: "m.room.member", ByteString(userID), in: room).map {
            .init(at: $0.position.raw, Membership($0.row.word) ?? .leave)
        }
    }

    func visibilities() throws -> [VisibilityTimeline.Change<HistoryVisibility>] {
        try reader.history(of: "m.room.history_visibility", "", in: room).map {
            .init(at: $0.position.raw, HistoryVisibility(orShared: $0.row.word))
        }
    }
}
