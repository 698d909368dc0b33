import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import MultiRaft
import Primitives
import Projections
import Sync

/// Adds the updates of joined and left rooms to a sliding sync response.
extension SlidingFetch {
    /// Adds the updates of the selected rooms to the draft.
    ///
    /// - Returns: The rooms that the client has after this response.
    func addRooms(_ present: [CandidateRoom], _ draft: inout Draft) throws -> SentRooms {
        let wantsNone = parameters.lists.isEmpty && parameters.subscriptions.isEmpty
        if wantsNone, known?.rooms.isEmpty != false { return .none }
        var updates = [SyncPlan.Section?](repeating: nil, count: base.account.memberships.count)
        for room in draft.plan.rooms { updates[room.roomMembership] = room.section }
        try addLeftRooms(&draft)
        var isAsBefore = true
        var ways: [SentRooms.SentConfiguration?] = []
        ways.reserveCapacity(present.count)
        for room in present {
            let way =
                try updates[room.entry] == nil && isSettled(room, draft.selection)
                ? room.sent : addRoom(room, updates[room.entry], &draft)
            // This also detects a new room that has not been sent, because the next token must
            // record it.
            isAsBefore = isAsBefore && way == room.before
            ways.append(way)
        }
        if isAsBefore, let known { return known.rooms }
        var sent: [(roomID: RoomID, way: SentRooms.SentConfiguration?)] = []
        // If there are more rooms than a token can name, the last ones are sent again. Unselected
        // rooms therefore come last.
        var unwanted: [(roomID: RoomID, way: SentRooms.SentConfiguration?)] = []
        sent.reserveCapacity(present.count)
        for (room, way) in zip(present, ways) {
            let roomID = base.account.memberships[room.entry].roomID
            if draft.selection[room.entry] != nil {
                sent.append((roomID, way))
            } else {
                unwanted.append((roomID, way))
            }
        }
        return SentRooms(sent + unwanted)
    }

    /// The fast path of `addRooms` for a selection from `chooseAll`. The client's set of rooms is
    /// unchanged afterwards.
    func addUpdates(_ draft: inout Draft) throws -> SentRooms {
        guard let known else {
            preconditionFailure("an incremental sliding sync has no previous position")
        }
        for room in draft.plan.rooms {
            let present = CandidateRoom(
                entry: room.roomMembership,
                isJoined: true,
                before: known.rooms.others,
                sent: known.rooms.others,
                isNew: false
            )
            _ = try addRoom(present, room.section, &draft)
        }
        return known.rooms
    }

    /// Returns whether the room needs no update unless it has new activity.
    private func isSettled(_ room: CandidateRoom, _ choice: RoomSelection) -> Bool {
        guard let selection = choice[room.entry] else { return !isLeaving(room) }
        return room.sent == selection.configuration.digest
    }

    /// Returns whether the user has left a room that this response still treats as joined. A forged
    /// position can prolong that state, so the next position must not depend on later activity.
    private func isLeaving(_ room: CandidateRoom) -> Bool {
        room.isJoined && base.account.memberships[room.entry].membership != .join
    }

    private func addRoom(
        _ room: CandidateRoom,
        _ updates: SyncPlan.Section?,
        _ draft: inout Draft
    ) throws -> SentRooms.SentConfiguration? {
        let entry = base.account.memberships[room.entry]
        // The client may already know that this invitation or removal is obsolete.
        guard room.isJoined || !base.isAccountAhead else { return room.before }
        guard let selection = draft.selection[room.entry] else {
            guard !isLeaving(room) else { return nil }
            // Activity in an unselected room means that the room must later be sent in full again.
            guard room.sent != nil, let updates else { return room.sent }
            guard draft.activities[room.entry] == .unknown, case .join(let since?, _) = updates,
                try isQuiet(entry, since: since)
            else { return nil }
            return room.sent
        }
        let way = selection.configuration.digest
        // `addLeftRooms` has already added the room.
        if case .leave = updates { return way }
        if let sent = room.sent,
            view.service.caches.roomConfigurations.covers(sent, selection.configuration)
        {
            if case .join(let since?, let until) = updates {
                let window = SectionWindow(
                    since: since,
                    until: until,
                    timelineBytes: try base.timelineBytes(after: draft.body.byteCount)
                )
                if try !addCached(room.entry, selection, window, &draft) {
                    try addJoined(entry, selection, window, &draft)
                }
            }
            // Without new activity, the client still has everything that was sent earlier.
            return updates == nil || isLeaving(room) ? room.sent : way
        }
        if room.isJoined {
            guard !base.isDeferred(entry.partition, draft.deferred) else { return nil }
            let window = SectionWindow(
                since: nil,
                until: base.applied(entry.partition),
                timelineBytes: try base.timelineBytes(after: draft.body.byteCount)
            )
            guard try addInitial(entry, selection, window, &draft) else { return nil }
        } else if entry.wasRemoved {
            guard !base.isDeferred(entry.partition, draft.deferred),
                StreamPosition(entry.position).index <= base.applied(entry.partition)
            else { return nil }
            let details = [selection.configuration.detail]
            try addLeft(entry, since: nil, leftRoomConfiguration(details), &draft)
        } else if let room = try base.stripped(entry, deferring: draft.deferred) {
            _ = try base.timelineBytes(after: draft.body.byteCount)
            draft.body.add(room)
        }
        draft.initial.append(entry.roomID)
        return way
    }

    /// Returns whether the room has had no activity, from its head row. Used if the change feed
    /// does not know.
    private func isQuiet(_ entry: RoomMembership, since: LogIndex) throws -> Bool {
        try base.deferringOnFailure(entry) {
            guard let rows = try view.rows(of: entry.roomID),
                let head = try rows.reader.head(rows.room)
            else { return true }
            return head.lastPosition < .after(since) && head.lastReceipt <= since
        }
    }

    /// Adds the updates of a joined room from its tail. Returns false if the rows must be read.
    private func addCached(
        _ number: Int,
        _ selection: RoomSelection.SelectedRoom,
        _ window: SectionWindow,
        _ draft: inout Draft
    ) throws -> Bool {
        let entry = base.account.memberships[number]
        return try base.deferringOnFailure(entry) {
            var request = base.request(entry, .joined(position: entry.position), window)
            request.filter = selection.configuration.box
            guard let since = window.since, let cached = try view.cachedSection(request) else {
                return false
            }
            if cached.hasOnlyMessages { draft.messageOnlyRooms.insert(number) }
            if var room = cached.section.map(SlidingRoom.init) {
                if room.section.summary != nil { try describe(&room, view.rows(of: entry.roomID)) }
                draft.body.add(room)
            }
            guard let scope = parameters.receipts, isWanted(entry, selection, scope) else {
                return true
            }
            let events =
                try cached.receipts.sharedEvents(since: since, for: user)
                ?? receiptEvents(receipts(entry, selection, window).map(ReceiptText.init))
            if let event = events.first { draft.receipts.append((entry.roomID, event)) }
            return true
        }
    }

    /// Adds the updates of a joined room from its rows.
    private func addJoined(
        _ entry: RoomMembership,
        _ selection: RoomSelection.SelectedRoom,
        _ window: SectionWindow,
        _ draft: inout Draft
    ) throws {
        try base.deferringOnFailure(entry) {
            var request = base.request(entry, .joined(position: entry.position), window)
            request.filter = selection.configuration.box
            // The room's partition may apply a removal before the account's partition does. The
            // position then moves past the removal, so the events up to it must be sent now.
            let isMember = try view.isMember(user, of: entry.roomID)
            let receipts = isMember ? try receipts(entry, selection, window) : []
            if var room = try view.sectionFromRows(request).map(SlidingRoom.init) {
                if room.section.summary != nil { try describe(&room, view.rows(of: entry.roomID)) }
                draft.body.add(room)
            }
            note(receipts, entry, &draft)
        }
    }

    /// Adds a joined room in full. Returns false if the user is no longer a member.
    private func addInitial(
        _ entry: RoomMembership,
        _ selection: RoomSelection.SelectedRoom,
        _ window: SectionWindow,
        _ draft: inout Draft
    ) throws -> Bool {
        try base.deferringOnFailure(entry) {
            var request = base.request(entry, .joined(position: entry.position), window)
            request.filter = selection.configuration.box
            guard let rows = try view.rows(for: request),
                let section = try view.sectionFromRows(request, rows)
            else { return false }
            var room = SlidingRoom(section)
            try describe(&room, rows)
            room.isInitial = true
            room.bumpedAt = try rows.copy?.bumpedAt { try bumpedAt(rows) } ?? bumpedAt(rows)
            room.liveCount = liveCount(section, in: entry.partition)
            room.isDirect = try direct.contains(entry.roomID)
            draft.body.add(room)
            guard let scope = parameters.receipts, isWanted(entry, selection, scope),
                let receipts = try rows.initialReceipts()
            else { return true }
            // Old receipts are sent only if they are the user's own or refer to an event in the
            // timeline.
            let shown = Set(section.timeline.map(\.event.eventID))
            let visible = try receipts.visible(to: user, in: rows) { shown.contains($0.eventID) }
            note(visible, entry, &draft)
            return true
        }
    }

    /// Returns the number of events in an initial timeline that are newer than the position.
    private func liveCount(_ section: RoomSection, in partition: PartitionID) -> Int {
        guard let since = known?.stream else { return 0 }
        guard let index = since[partition] else {
            let time = since.issuedAt ?? .distantFuture
            return section.timeline.filter { $0.event.receivedAt >= time }.count
        }
        return section.timeline.filter { StreamPosition($0.event.position).index > index }.count
    }

    // MARK: Receipts

    /// Adds the existing receipts of the rooms that the client received before it requested their
    /// receipts.
    func addEarlierReceipts(_ rooms: SentRooms, _ draft: inout Draft) throws {
        let initial = Set(draft.initial)
        var bytes = draft.body.byteCount
        var updated = Dictionary(draft.receipts.map { ($0.roomID, $0.event) }) { first, _ in first }
        for (number, entry) in base.account.memberships.enumerated()
        where entry.membership == .join && !initial.contains(entry.roomID) {
            guard rooms[entry.roomID] != nil, let selection = draft.selection[number],
                !base.isDeferred(entry.partition, draft.deferred)
            else { continue }
            let window = SectionWindow(
                since: nil,
                until: base.applied(entry.partition),
                timelineBytes: try base.timelineBytes(after: bytes)
            )
            let all: [Receipt] = try base.deferringOnFailure(entry) {
                guard try view.isMember(user, of: entry.roomID) else { return [] }
                return try receipts(entry, selection, window)
            }
            guard let event = receiptEvents(all.map(ReceiptText.init)).first else { continue }
            updated[entry.roomID] = event
            bytes += event.count
        }
        draft.receipts = updated.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    private func receipts(
        _ entry: RoomMembership,
        _ selection: RoomSelection.SelectedRoom,
        _ window: SectionWindow
    ) throws -> [Receipt] {
        guard let scope = parameters.receipts, isWanted(entry, selection, scope),
            let rows = try view.rows(of: entry.roomID)
        else { return [] }
        guard let since = window.since else {
            return try rows.initialReceipts()?.visible(to: user, in: rows) ?? []
        }
        return try rows.reader.receipts(in: rows.room, since: since)
            .filter { !$0.isPrivate || $0.userID == user }
    }

    private func note(_ receipts: [Receipt], _ entry: RoomMembership, _ draft: inout Draft) {
        // The extension has one event per room. The first event contains the receipts that cover
        // the most.
        if let event = receiptEvents(receipts.map(ReceiptText.init)).first {
            draft.receipts.append((entry.roomID, event))
        }
    }

    func isWanted(
        _ entry: RoomMembership,
        _ selection: RoomSelection.SelectedRoom,
        _ scope: SlidingSyncParameters.Scope
    ) -> Bool {
        if scope.isEverything { return true }
        if selection.isSubscribed, scope.rooms?.contains(entry.roomID) ?? true { return true }
        return parameters.lists.enumerated().contains { number, list in
            selection.lists & 1 << UInt64(number) != 0 && scope.lists?.contains(list.name) ?? true
        }
    }

    // MARK: Names

    /// Sets the room's name, avatar and heroes.
    private func describe(_ room: inout SlidingRoom, _ rows: RoomRows?) throws {
        guard let rows else { return }
        room.name = try rows.currentState("m.room.name").map { $0.text(.name) ?? "" }
        room.avatar = try rows.currentState("m.room.avatar").map { $0.text(.avatar) ?? "" }
        room.heroes = try (room.section.summary?.heroes ?? []).map { hero in
            let member = try rows.currentState("m.room.member", ByteString(hero))
            let content = member.flatMap { try? JSONDocument(parsing: $0.content).root }
            return SlidingRoom.Hero(
                userID: hero,
                name: StateField.displayName.value(in: content),
                avatar: StateField.memberAvatar.value(in: content)
            )
        }
    }

    /// The maximum number of events to scan for the last bumping event.
    private static var bumpRowsMax: Int { 5_000 }

    /// Returns the time of the last bumping event, or of the oldest scanned event if there is none.
    private func bumpedAt(_ rows: RoomRows) throws -> WallTime {
        var rowsLeft = Self.bumpRowsMax
        var bumpedAt = WallTime.zero
        try rows.timeline(from: .zero, to: .end, reverse: true) { scanned in
            guard let header = scanned.header, let time = header.receivedAt else { return true }
            rowsLeft -= 1
            bumpedAt = time
            return rowsLeft > 0 && !BumpingEvents.has(header.typeText)
        }
        return bumpedAt
    }

    // MARK: Departures

    /// Adds the rooms that the user has left, even outside the requested ranges, because the client
    /// may have received them earlier.
    private func addLeftRooms(_ draft: inout Draft) throws {
        var common: RoomSyncConfiguration?
        for room in draft.plan.rooms {
            guard case .leave(let since, _) = room.section else { continue }
            let entry = base.account.memberships[room.roomMembership]
            guard !draft.deferred.contains(entry.partition), !entry.isLost else {
                // The leave is known from the account's partition and is reported only once, so it
                // cannot be deferred.
                if let section = try leftRoomSection(entry) { draft.body.add(SlidingRoom(section)) }
                continue
            }
            let details = parameters.lists.map(\.detail) + parameters.subscriptions.map(\.detail)
            let configuration = common ?? leftRoomConfiguration(details)
            common = configuration
            // A room that was outside the requested ranges can have older unsent events.
            let isCurrent = entry.entered == .zero || known?.rooms[entry.roomID] != nil
            try addLeft(entry, since: isCurrent ? since : nil, configuration, &draft)
        }
    }

    /// Adds a room up to the user's departure.
    ///
    /// - Parameter since: Nil to send the room as initial.
    private func addLeft(
        _ entry: RoomMembership,
        since: LogIndex?,
        _ configuration: RoomSyncConfiguration,
        _ draft: inout Draft
    ) throws {
        let last = StreamPosition(entry.position)
        try base.deferringOnFailure(entry) {
            let window = SectionWindow(
                since: since,
                until: last.index,
                timelineBytes: try base.timelineBytes(after: draft.body.byteCount)
            )
            var request = base.request(entry, base.departure(from: entry), window)
            request.filter = configuration.box
            guard var section = try view.sectionFromRows(request) else { return }
            let event = try view.rows(of: entry.roomID)?.event(at: last)
            // Clients treat the user as joined unless the state contains the leave event, even if
            // they received that event before.
            if let event {
                section.state.removeAll {
                    $0.event.type == event.type && $0.event.stateKey == event.stateKey
                }
                section.state.append(EventExtras(event))
            }
            var room = SlidingRoom(section)
            room.isInitial = since == nil
            room.bumpedAt = event?.receivedAt
            if room.isInitial { room.liveCount = liveCount(section, in: entry.partition) }
            draft.body.add(room)
        }
    }

    /// Builds the section of a left room from the account's membership row, for a room that cannot
    /// be read.
    private func leftRoomSection(_ entry: RoomMembership) throws -> RoomSection? {
        guard let row = try view.reader(base.sync.account).membership(user, entry.roomID) else {
            return nil
        }
        var section = RoomSection(
            roomID: entry.roomID,
            previousBatch: try view.pageToken(before: entry.position, in: entry.partition),
            form: .required
        )
        let content: JSONValue = ["membership": .string(entry.membership.name)]
        section.state = [
            EventExtras(
                RenderedEvent(
                    position: entry.position,
                    eventID: row.eventID,
                    type: "m.room.member",
                    stateKey: ByteString(user),
                    sender: row.sender,
                    timestamp: view.now(),
                    redacts: nil,
                    redactedBy: nil,
                    threadRoot: nil,
                    namesThread: false,
                    device: nil,
                    transactionID: nil,
                    isErased: false,
                    content: content.serialized()
                )
            )
        ]
        return section
    }

    /// Returns the union of `details` and of what shows that the user has left.
    private func leftRoomConfiguration(
        _ details: [SlidingSyncParameters.Detail]
    ) -> RoomSyncConfiguration {
        let least = SlidingSyncParameters.Detail(required: .ownMember, timelineLimit: 1)
        return view.service.caches.roomConfigurations.configuration(
            for: SlidingSyncParameters.Detail(unionOf: details + [least])
        )
    }
}
