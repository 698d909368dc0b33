import Homeserver
import KeyValue
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// An accessor that reads and renders one room's rows in one view. It is cheap to create.
struct RoomRows {
    let roomID: RoomID
    let room: RoomRow
    let reader: StateReader
    let renderer: EventRenderer
    let version: RoomVersion?
    /// The shared copies that an initial sync reads before it turns to the state store.
    var copy: InitialSyncRoom?
    var copiedReceipts: InitialReceipts?

    init(_ roomID: RoomID, _ room: RoomRow, _ reader: StateReader, _ renderer: EventRenderer) {
        self.roomID = roomID
        self.room = room
        self.reader = reader
        self.renderer = renderer
        version = RoomVersion(rawValue: room.version)
    }

    func head() throws -> RoomHeadRow? { try copy?.head ?? reader.head(room) }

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

    /// Returns the root of the thread that contains an event. An edit or a reaction names no
    /// thread, but belongs to the thread of its target.
    func thread(_ relation: Relation, of position: StreamPosition) throws -> EventID? {
        if relation.kind == Relation.thread { return relation.eventID }
        guard let location = try reader.location(of: relation.eventID), location.room == room.number
        else { return nil }
        return try reader[reader.keys.relation(room.number, location.position, position)]?.thread
            .map { EventID(trusted: $0.raw) }
    }

    // MARK: Timeline

    /// An event found by a scan. Callers can inspect its header and decrypt only the events that
    /// they need.
    struct ScannedEvent {
        let position: StreamPosition
        fileprivate let event: UnsafeRawBufferPointer
        fileprivate let rows: RoomRows

        var header: EventHeaderView? { EventHeaderView(event) }
        var byteCount: Int { event.count }
        var bytes: [UInt8] { Array(event) }
        /// Returns a copy of the event that is still encrypted.
        func row() throws -> EventRow { try EventRow(Array(event)[...]) }
        func render() throws -> RenderedEvent { try rows.render(event, at: position) }

        /// Renders the event without the event cache, which a long scan would flush. The result has
        /// no thread root.
        func renderUncached() throws -> RenderedEvent {
            let row = try EventRow(Array(event)[...])
            return try rows.renderer.render(
                row,
                at: position,
                roomID: rows.roomID,
                version: rows.version
            )
        }
    }

    private func visit<Result>(
        _ event: CopiedEvent,
        _ body: (ScannedEvent) throws -> Result
    ) rethrows -> Result {
        try event.bytes.withUnsafeBytes {
            try body(ScannedEvent(position: event.position, event: $0, rows: self))
        }
    }

    /// Visits the events with `lower ≤ position < upper`. `body` returns false to stop.
    func timeline(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ body: (ScannedEvent) throws -> Bool
    ) throws {
        var upper = upper
        if reverse, let copied = copy?.timeline {
            for event in copied.events(from: lower, to: upper).reversed() {
                guard try visit(event, body) else { return }
            }
            upper = min(upper, copied.start)
        }
        guard lower < upper else { return }
        let keys = reader.keys
        try reader.scan(
            keys.timeline(room.number),
            from: keys.timeline(room.number, lower),
            to: keys.timeline(room.number, upper),
            reverse: reverse
        ) { key, value in
            guard let position = key.u64(), let event = TimelineRow.event(in: value) else {
                throw ReadFailure.decryptionFailed(roomID.raw)
            }
            return try body(
                ScannedEvent(position: StreamPosition(position), event: event, rows: self)
            )
        }
    }

    func event(at position: StreamPosition) throws -> RenderedEvent? {
        try withEvent(at: position) { try $0.render() }
    }

    /// Passes an event to `body` without decrypting it. Returns nil if there is no such event.
    func withEvent<Result>(
        at position: StreamPosition,
        _ body: (ScannedEvent) throws -> Result
    ) throws -> Result? {
        if let event = copy?.event(at: position) { return try visit(event, body) }
        let key = reader.keys.timeline(room.number, position).bytes
        return try reader.store.get(key, in: .state)?.withUnsafeBytes {
            guard let event = TimelineRow.event(in: $0) else {
                throw ReadFailure.decryptionFailed(roomID.raw)
            }
            return try body(ScannedEvent(position: position, event: event, rows: self))
        }
    }

    func event(_ eventID: EventID) throws -> RenderedEvent? {
        if let event = copy?.redaction(eventID) { return try visit(event) { try $0.render() } }
        guard let location = try reader.location(of: eventID), location.room == room.number else {
            return nil
        }
        return try event(at: location.position)
    }

    // MARK: State

    /// Returns the event in a state row, without decrypting it.
    private func scanned(_ value: UnsafeRawBufferPointer) throws -> ScannedEvent {
        guard let (position, event) = StateRow.parts(of: value) else {
            throw ReadFailure.decryptionFailed(roomID.raw)
        }
        return ScannedEvent(position: position, event: event, rows: self)
    }

    /// Visits the current state events whose keys are in `from ..< to`.
    private func currentState(
        from lower: [UInt8],
        to upper: [UInt8],
        _ body: (ScannedEvent) throws -> Bool
    ) throws {
        try reader.scan(from: lower, to: upper) { _, value in try body(scanned(value)) }
    }

    enum StateRange: Equatable {
        case everything
        case members
        case allButMembers
        case type(ByteString)
    }

    /// Visits the current state events, ordered by type and state key.
    func currentState(
        _ range: StateRange,
        _ body: (ScannedEvent) throws -> Bool
    ) throws {
        if let events = copy?.state.events(in: range) {
            for event in events { guard try visit(event, body) else { break } }
            return
        }
        let all = reader.keys.currentState(room.number)
        let members = reader.keys.currentState(room.number, type: "m.room.member")
        switch range {
        case .everything: try currentState(from: all.bytes, to: all.end, body)
        case .members: try currentState(from: members.bytes, to: members.end, body)
        case .type(let type):
            let one = reader.keys.currentState(room.number, type: type)
            try currentState(from: one.bytes, to: one.end, body)
        case .allButMembers:
            var shouldContinue = true
            try currentState(from: all.bytes, to: members.bytes) {
                shouldContinue = try body($0)
                return shouldContinue
            }
            guard shouldContinue else { return }
            try currentState(from: members.end, to: all.end, body)
        }
    }

    /// Visits the state as of immediately before `position`, ordered by type and state key. It
    /// scans the current state and looks up the earlier event for each key that has changed since.
    /// State keys are never deleted, so none is missed.
    func state(
        before position: StreamPosition,
        _ range: StateRange,
        _ body: (RenderedEvent) throws -> Bool
    ) throws {
        try currentState(range) { scanned in
            if scanned.position < position { return try body(scanned.render()) }
            guard let header = scanned.header else { return true }
            let type = header.typeText
            let event = try scanned.render()
            guard position.raw > 0, let stateKey = event.stateKey,
                let older = try state(type, stateKey, before: position)
            else { return true }
            return try body(older)
        }
    }

    /// Returns one state event as of immediately before `position`.
    func state(
        _ type: ByteString,
        _ stateKey: ByteString,
        before position: StreamPosition
    ) throws -> RenderedEvent? {
        guard position.raw > 0 else { return nil }
        if let copy {
            let slot = StateSlot(type.raw, stateKey.raw)
            if let current = copy.currentEvent(slot), current.position < position {
                return try visit(current) { try $0.render() }
            }
            if let changes = copy.state.history[slot] {
                return try changes.last { $0.position < position }.flatMap {
                    try event(at: $0.position)
                }
            }
            // Initial syncs mostly ask for unchanged state, which needs no reverse scan.
            let current = try currentState(type, stateKey)
            if current?.position ?? 0 < position.raw { return current }
        }
        let last = StreamPosition(position.raw - 1)
        guard let found = try reader.state(type, stateKey, in: room, at: last) else { return nil }
        return try event(at: found.position)
    }

    /// Returns the previous state event with the same type and state key as `event`, which this view
    /// must contain. Its position is cached, because finding it takes a reverse scan.
    func state(replacedBy event: RenderedEvent) throws -> RenderedEvent? {
        guard let stateKey = event.stateKey else { return nil }
        let position = StreamPosition(event.position)
        guard copy?.state.history[StateSlot(event.type.raw, stateKey.raw)] == nil else {
            return try state(event.type, stateKey, before: position)
        }
        let key = EventCache.Key(partition: reader.partition.raw, position: event.position)
        if let known = renderer.replacedPositions.withLock(of: key, { $0.find(key) }) {
            return known == .zero ? nil : try self.event(at: known)
        }
        let replaced = try state(event.type, stateKey, before: position)
        let found = StreamPosition(replaced?.position ?? 0)
        renderer.replacedPositions.withLock(of: key) { $0.keep(found, key) }
        return replaced
    }

    /// Returns one current state event.
    func currentState(_ type: ByteString, _ stateKey: ByteString = "") throws -> RenderedEvent? {
        try withCurrentState(StateSlot(type.raw, stateKey.raw)) { try $0.render() }
    }

    /// Passes a current state event to `body` without decrypting it. Returns nil if there is none.
    func withCurrentState<Result>(
        _ slot: StateSlot,
        _ body: (ScannedEvent) throws -> Result
    ) throws -> Result? {
        let type = ByteString(slot.type)
        if let copy {
            if let event = copy.currentEvent(slot) { return try visit(event, body) }
            if copy.state.hasAll(ofType: type) { return nil }
        }
        let key = reader.keys.currentState(room.number, type, ByteString(slot.key)).bytes
        return try reader.store.get(key, in: .state)?.withUnsafeBytes { try body(scanned($0)) }
    }

    /// Returns whether the room has a state event in a range.
    func hasStateChanges(in range: Range<StreamPosition>) throws -> Bool {
        let (lower, upper) = (range.lowerBound, range.upperBound)
        guard let copied = copy?.timeline, copied.start <= lower else {
            return try reader.hasStateChanges(in: room, from: lower, to: upper)
        }
        return copied.events(from: lower, to: upper).contains { $0.slot != nil }
    }

    /// Returns one state event as of immediately before `until`, or the current one if `until` is
    /// nil.
    func state(
        _ type: ByteString,
        _ stateKey: ByteString,
        until: StreamPosition?
    ) throws -> RenderedEvent? {
        guard let until else { return try currentState(type, stateKey) }
        return try state(type, stateKey, before: until)
    }

    // MARK: Histories

    /// The number of changes that are read from each history. Older changes are replaced by values
    /// that reveal no additional events.
    private static var historyRowsMax: Int { 5_000 }

    /// Returns the user's latest membership changes. The user counts as absent before them.
    func memberships(of userID: UserID) throws -> [VisibilityTimeline.Change<Membership>] {
        try changes(of: "m.room.member", ByteString(userID)) { Membership($0) ?? .leave }
    }

    /// Returns the latest changes of history visibility. If there are more, `joined` applies before
    /// them.
    func visibilities() throws -> [VisibilityTimeline.Change<HistoryVisibility>] {
        let latest = try changes(of: "m.room.history_visibility", "") {
            HistoryVisibility(orShared: $0)
        }
        guard latest.count == Self.historyRowsMax else { return latest }
        return [VisibilityTimeline.Change(at: 0, HistoryVisibility.joined)] + latest
    }

    private func changes<Value: Equatable & Sendable>(
        of type: ByteString,
        _ stateKey: ByteString,
        _ value: (_ word: String) -> Value
    ) throws -> [VisibilityTimeline.Change<Value>] {
        if let changes = copy?.state.history[StateSlot(type.raw, stateKey.raw)] {
            return changes.map { .init(at: $0.position.raw, value($0.word)) }
        }
        var found: [VisibilityTimeline.Change<Value>] = []
        let history = reader.keys.stateHistory(room.number, type, stateKey)
        try reader.rows(history, reverse: true) { key, row in
            if let position = key.u64() { found.append(.init(at: position, value(row.word))) }
            return found.count < Self.historyRowsMax
        }
        return found.reversed()
    }
}
