import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

/// Selects the state events that accompany the timeline in a room's sync section.
extension SectionBuilder {
    /// Sets the timeline, `limited`, `prev_batch` and state consistently. The state is as of the
    /// start or the end of the timeline, and is either complete or the changes since the token.
    func complete(
        _ section: inout RoomSection,
        _ page: TimelinePage,
        _ changes: [StateChange]
    ) throws {
        let start = page.start ?? (isNew ? range.upperBound : range.lowerBound)
        section.isLimited = page.isLimited
        section.previousBatch = try view.pageToken(before: start.raw, in: rows.reader.partition)
        section.timeline = try page.events.map(extras)
        // A client that receives every event can aggregate relations itself.
        if page.isLimited { try addRelations(to: &section.timeline) }
        let isFullState = isNew || request.fullState
        let needsOnlySenders =
            !isFullState && changes.isEmpty && page.hiddenState.isEmpty && section.summary == nil
        if needsOnlySenders, page.events.isEmpty || !filter.lazyLoadMembers { return }
        guard !filter.state.matchesNothing, filter.state.permits(room: rows.roomID) else { return }
        let stateStart = min(usesStateAfter ? range.upperBound : start, stateEnd ?? .end)
        var states = StateCollector(filter: filter.state, memory: view.syncMemory)
        if isFullState {
            try addAll(to: &states, before: stateStart)
        } else {
            try add(changes, to: &states)
        }
        if !usesStateAfter {
            for event in page.hiddenState.reversed() { try states.replace(event) }
        }
        if needsOnlySenders,
            let members = tail?.senderMembers(of: page.events, from: range.lowerBound)
        {
            for member in members { try states.add(member) }
        } else if filter.lazyLoadMembers {
            var wanted = page.events.map { $0.sender }
            // With `state_after`, clients do not take members from the timeline's member events.
            if isFullState, usesStateAfter {
                wanted += page.events.compactMap(\.member)
            }
            if isFullState { wanted.append(user) }
            // A sliding sync sends heroes with their names and avatars instead.
            if request.filter.required == nil { wanted += section.summary?.heroes ?? [] }
            var seen: Set<UserID> = []
            if wanted.count > 1 { wanted = wanted.filter { seen.insert($0).inserted } }
            try addMembers(wanted, to: &states, before: stateStart)
        }
        // State events from the gap include the content that they replaced. A full state does not.
        let gap = isFullState ? nil : range.lowerBound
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
        func add(_ event: RenderedEvent) throws -> Bool {
            try states.add(event)
            return true
        }
        if let access {
            try access.state(before: start, range, add)
        } else {
            try rows.state(before: start, range, add)
        }
    }

    /// Adds only the state that `required_state` names.
    private func addRequired(
        _ required: RequiredState,
        to states: inout StateCollector,
        before start: StreamPosition
    ) throws {
        func addRange(_ range: RoomRows.StateRange, _ type: ByteString) throws {
            let isOpen = type == RequiredState.any
            func add(_ event: RenderedEvent) throws -> Bool {
                if !isOpen || required.names(event.type, event.stateKey ?? "", by: user) {
                    try states.add(event)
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
            var stateKeys = entry.stateKeys.map { $0 == RequiredState.me ? ByteString(user) : $0 }
            if stateKeys.count > 1 { stateKeys = Set(stateKeys).sorted() }
            for stateKey in stateKeys {
                if let event = try latest(entry.type, stateKey, before: start) {
                    try states.add(event)
                }
            }
        }
    }

    /// Returns a state event as of `start`. It tries the current state first, which is usually
    /// unchanged.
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

    /// Adds the latest change to each state key since the token. Member events are included even
    /// with lazy loading, because a client with a full member list would otherwise miss joins and
    /// leaves and encrypt for the wrong users.
    private func add(_ changes: [StateChange], to states: inout StateCollector) throws {
        guard !changes.isEmpty else { return }
        var latest: [StateSlot: StreamPosition] = [:]
        for (position, row) in changes
        where request.filter.required?.wants(row.type, row.stateKey, by: user) ?? true {
            latest[StateSlot(row.type.raw, row.stateKey.raw)] = position
        }
        for position in latest.values.sorted() {
            let event = try tail?.stateEvent(at: position)?.event ?? rows.event(at: position)
            if let event { try states.add(event) }
        }
    }

    /// Adds the lazily loaded member events as of `start`. These are for the timeline's senders,
    /// the heroes and, in a new room, the reader.
    private func addMembers(
        _ wanted: [UserID],
        to states: inout StateCollector,
        before start: StreamPosition
    ) throws {
        for sender in wanted where !states.contains("m.room.member", ByteString(sender)) {
            let member =
                if let tail {
                    try tail.member(sender, before: start, in: rows)
                } else {
                    try rows.state("m.room.member", ByteString(sender), before: start)
                }
            if let member { try states.add(member) }
        }
    }

    func addRelations(to events: inout [EventExtras]) throws {
        let lastRelated = try lastRelated ?? rows.reader.head(rows.room)?.lastRelated ?? .zero
        if events.contains(where: { $0.event.position <= lastRelated.raw }) {
            let aggregation = Aggregation(
                rows: rows,
                lastRelated: lastRelated,
                userID: user,
                access: access,
                ignored: { request.preferences.ignored },
                extras: extras
            )
            try aggregation.complete(&events)
        }
        try view.syncMemory?.add(events.reduce(0) { $0 + $1.bytesWithRelations })
    }

    private func extras(_ event: RenderedEvent) throws -> EventExtras {
        if let access { return try access.extras(event, for: request.requester) }
        var extras = EventExtras(event, membership: "join")
        if event.device == request.requester.deviceID, event.sender == user {
            extras.transactionID = event.transactionID
        }
        if let redaction = event.redactedBy { extras.redactedBecause = try rows.event(redaction) }
        guard event.isState else { return extras }
        let position = StreamPosition(event.position)
        if let cached = tail?.stateEvent(at: position) {
            extras.replaced = cached.replaced
        } else {
            extras.replaced = try rows.state(replacedBy: event)
        }
        return extras
    }
}
