import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Projections
import Sync

extension SectionBuilder {
    /// Timeline, `limited`, `prev_batch` and state, as they belong together: the state is what stood before the
    /// timeline, or stands after it, or what changed of that since the token.
    func complete(
        _ section: inout RoomSection,
        _ page: TimelinePage,
        _ changes: [StateChange]
    ) throws {
        let start = page.start ?? (isNew ? range.upperBound : range.lowerBound)
        section.isLimited = page.isLimited
        section.previousBatch = PageToken.before(rows.reader.partition, position: start.raw).text
        section.timeline = try page.events.map(extras)
        // Who gets all there is puts it together without help.
        if page.isLimited { try addRelations(to: &section.timeline) }
        guard !filter.state.isClosed, filter.state.permits(room: rows.roomID) else { return }
        let isWhole = isNew || request.fullState
        let stateStart = min(tellsStateAfter ? range.upperBound : start, stateEnd ?? .end)
        var states = StateCollector(filter: filter.state)
        if isWhole {
            try addAll(to: &states, before: stateStart)
        } else {
            try add(changes, to: &states)
        }
        if !tellsStateAfter {
            for event in page.hiddenState.reversed() { states.replace(event) }
        }
        if filter.lazyLoadMembers {
            var wanted = distinctSenders(page.events)
            // Whom a timeline's member events are about is not read from there.
            if isWhole, tellsStateAfter {
                wanted += page.events.compactMap(\.member)
            }
            if isWhole { wanted.append(user) }
            // A sliding sync names them with their pictures.
            if request.filter.required == nil { wanted += section.summary?.heroes ?? [] }
            var seen: Set<UserID> = []
            wanted = wanted.filter { seen.insert($0).inserted }
            try addMembers(wanted, to: &states, before: stateStart)
        }
        // What was in the gap says what it replaced; a whole state has no before.
        let gap = isWhole ? nil : range.lowerBound
        section.state = try states.events.map { event in
            if let gap, event.position >= gap.raw {
                var extras = try extras(event)
                (extras.membership, extras.transactionID) = (nil, nil)
                return extras
            }
            if let access { return try access.stateExtras(event) }
            return EventExtras(event, redactedBecause: try event.redactedBy.flatMap(rows.event))
        }
    }

    private func addAll(to states: inout StateCollector, before start: StreamPosition) throws {
        if let required = request.filter.required {
            return try addRequired(required, to: &states, before: start)
        }
        let range: RoomRows.StateRange = filter.lazyLoadMembers ? .allButMembers : .everything
        func add(_ event: RenderedEvent) -> Bool {
            states.add(event)
            return true
        }
        if let access {
            try access.state(before: start, range, add)
        } else {
            try rows.state(before: start, range, add)
        }
    }

    /// Only what was asked for by name.
    private func addRequired(
        _ required: RequiredState,
        to states: inout StateCollector,
        before start: StreamPosition
    ) throws {
        func addRange(_ range: RoomRows.StateRange, _ type: ByteString) throws {
            let isOpen = type == RequiredState.any
            func add(_ event: RenderedEvent) -> Bool {
                if !isOpen || required.names(event.type, event.stateKey ?? "", by: user) {
                    states.add(event)
                }
                return true
            }
            if let access {
                try access.state(before: start, range, add)
            } else {
                try rows.state(before: start, range, add)
            }
        }
        if required.hasAnyType { return try addRange(.everything, RequiredState.any) }
        for entry in required.entries {
            if entry.wantsAll {
                try addRange(.type(entry.type), entry.type)
                continue
            }
            for stateKey in Set(
                entry.stateKeys.map { $0 == RequiredState.me ? ByteString(user) : $0 }
            ).sorted() {
                if let event = try latest(entry.type, stateKey, before: start) { states.add(event) }
            }
        }
    }

    /// What a state key holds is mostly what it held.
    private func latest(
        _ type: ByteString,
        _ stateKey: ByteString,
        before start: StreamPosition
    ) throws -> RenderedEvent? {
        guard let now = try rows.currentState(type, stateKey) else { return nil }
        if now.position < start.raw, access?.isJoined != false { return now }
        guard let access else { return try rows.state(type, stateKey, before: start) }
        return try access.state(type, stateKey, before: start)
    }

    /// What changed since the token, the latest of each key. Members too where they are
    /// loaded lazily: a client that has them all would miss who came and went, and encrypt to them.
    private func add(_ changes: [StateChange], to states: inout StateCollector) throws {
        guard !changes.isEmpty else { return }
        var latest: [StateSlot: StreamPosition] = [:]
        for (position, row) in changes
        where request.filter.required?.wants(row.type, row.stateKey, by: user) ?? true {
            latest[StateSlot(row.type.raw, row.stateKey.raw)] = position
        }
        for position in latest.values.sorted() {
            if let event = try rows.event(at: position) { states.add(event) }
        }
    }

    /// Whoever speaks in the timeline, or gives the room its name, is introduced by their member
    /// event, as it stood before it; in a room that is new, so is the reader.
    private func addMembers(
        _ wanted: [UserID],
        to states: inout StateCollector,
        before start: StreamPosition
    ) throws {
        for sender in wanted where !states.holds("m.room.member", ByteString(sender)) {
            let member =
                try tail?.member(sender)
                ?? rows.state("m.room.member", ByteString(sender), before: start)
            if let member { states.add(member) }
        }
    }

    func addRelations(to events: inout [EventExtras]) throws {
        let lastRelated = try lastRelated ?? rows.reader.head(rows.room)?.lastRelated ?? .zero
        let aggregation = Aggregation(
            rows: rows,
            lastRelated: lastRelated,
            userID: user,
            access: access,
            ignored: { request.wishes.ignored },
            extras: extras
        )
        try aggregation.complete(&events)
    }

    private func extras(_ event: RenderedEvent) throws -> EventExtras {
        if let access { return try access.extras(event, for: request.requester) }
        var extras = EventExtras(event, membership: "join")
        if event.device == request.requester.deviceID, event.sender == user {
            extras.transactionID = event.transactionID
        }
        if let redaction = event.redactedBy { extras.redactedBecause = try rows.event(redaction) }
        if let stateKey = event.stateKey {
            extras.replaced = try rows.state(
                event.type,
                stateKey,
                before: StreamPosition(event.position)
            )
        }
        return extras
    }
}
