import ChangeFeeds
import Encryption
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// A builder that plans, fetches and serialises one sync response from one view. It processes rooms
/// one at a time, so an initial sync holds only one room's events in addition to the output.
final class SyncFetch {
    let sync: PreparedSync
    let since: StreamToken?
    let listening: FeedListenResult
    let view: ReadView
    let account: AccountCache.Account
    let restarts: RestartHistory
    /// The value of `applied` for each partition that contains rooms of the user, in partition
    /// order.
    private let appliedIndexes: [LogIndex]

    private var service: ReadService { view.service }
    var user: UserID { sync.requester.userID }
    var filter: SyncFilter { sync.filter.filter }

    init(
        _ sync: PreparedSync,
        _ listening: FeedListenResult,
        _ view: ReadView,
        _ account: AccountCache.Account,
        _ restarts: RestartHistory
    ) {
        self.sync = sync
        self.listening = listening
        self.view = view
        self.account = account
        self.restarts = restarts
        appliedIndexes = account.rooms.value.partitions.map {
            min(
                view.applied($0.partition),
                listening.bound($0.partition),
                restarts.bound($0.partition)
            )
        }
        since = sync.sincePosition?.stream
    }

    /// Returns the index up to which this response covers a partition: what the view is guaranteed
    /// to contain and the change feed has published.
    func applied(_ partition: PartitionID) -> LogIndex {
        account.rooms.value.partitionIndex(in: partition).map { appliedIndexes[$0] }
            ?? min(view.applied(partition), listening.bound(partition), restarts.bound(partition))
    }

    /// The positions that this node has not applied yet, but that the token or the account's new
    /// memberships refer to. Without them, updates such as a newly joined room would be delayed
    /// until the next sync.
    var missing: [StreamToken.Position] {
        // Without local reads, the read barriers of an initial sync have applied these positions.
        guard let since else { return service.readsLocally ? missingEvents(after: .zero) : [] }
        var missing: [StreamToken.Position] = []
        // Both arrays are sorted by partition.
        let homes = account.rooms.value.partitions
        var next = 0
        for origin in since.positions {
            while next < homes.count, homes[next].partition < origin.partition { next += 1 }
            let isHome = next < homes.count && homes[next].partition == origin.partition
            if origin.index > (isHome ? appliedIndexes[next] : applied(origin.partition)) {
                missing.append(origin)
            }
        }
        if isAccountAhead {
            missing.append(StreamToken.Position(sync.account, since.account))
        }
        guard account.rooms.value.newest > since.account else { return missing }
        return missing + missingEvents(after: since.account)
    }

    /// Returns the positions of the member events that this node has not applied, for the
    /// memberships that changed after `index` of the account's partition.
    private func missingEvents(after index: LogIndex) -> [StreamToken.Position] {
        var missing: [StreamToken.Position] = []
        for entry in account.memberships where entry.index > index {
            let event = StreamPosition(entry.position).index
            guard event > applied(entry.partition) else { continue }
            missing.append(StreamToken.Position(entry.partition, event))
        }
        return missing
    }

    private func isAhead(in partition: PartitionID) -> Bool {
        since?[partition].map { $0 > applied(partition) } ?? false
    }

    /// Returns whether the rooms of a partition cannot be served at present.
    func isDeferred(_ partition: PartitionID, _ deferred: Set<PartitionID>) -> Bool {
        deferred.contains(partition) || isAhead(in: partition)
    }

    /// Returns whether this response can contain the typing state and the account data of a room.
    ///
    /// - Parameter until: The index up to which the response covers the account's partition.
    private func canUpdate(
        _ entry: RoomMembership,
        until: LogIndex,
        deferring deferred: Set<PartitionID>
    ) -> Bool {
        entry.membership == .join && entry.entered <= until
            && (!isDeferred(entry.partition, deferred) || since?.knows(entry) == true)
    }

    /// Whether the client has received changes of its account that this node has not applied.
    var isAccountAhead: Bool { since.map { $0.account > applied(sync.account) } ?? false }

    struct SyncResponse {
        /// Whether the response contains nothing that a client waits for.
        let isEmpty: Bool
        let body: [UInt8]
        /// The token in the response.
        let next: String
        let position: SincePosition
        /// Nil if there may be more to send even without new changes.
        let idle: CaughtUpPosition.Idle?
        /// See `CaughtUpPosition.hasMessagesToDelete`.
        var hasMessagesToDelete = false
    }

    func compose(deferring deferred: Set<PartitionID>) throws -> SyncResponse {
        if let sliding = sync.sliding {
            return try SlidingFetch(self, sliding.parameters).compose(deferring: deferred)
        }
        let typing = typingUpdates(deferring: deferred)
        let known = known()
        let plan = try plan(deferring: deferred, typing, known)
        var items = try accountData(plan)
        let isFirst = plan.accountSince == nil
        // Reserving capacity avoids repeated copying of a body with many rooms.
        let firstBytes = min(max(65_536, plan.rooms.count * 10_240), 4 << 20)
        var body = SyncBody(now: service.now(), reserving: isFirst ? firstBytes : 1_536)
        body.add(filter.accountData.select(items.global))
        var typists: [RoomID: [UserID]] = [:]
        for room in typing.rooms
        where filter.ephemeral.permits(ephemeral: "m.typing", in: room.roomID) {
            typists[room.roomID] = room.userIDs.filter { filter.ephemeral.permits(sender: $0) }
        }
        let messageOnlyRooms = try addJoined(
            plan,
            &items,
            &typists,
            deferring: deferred,
            to: &body
        )
        try addLeft(plan, items, deferring: deferred, to: &body)
        for room in plan.rooms where room.section == .invite {
            if let invited = try stripped(
                account.memberships[room.roomMembership],
                deferring: deferred
            ) {
                body.addInvited(invited)
                _ = try timelineBytes(after: body.byteCount)
            }
        }
        for room in plan.rooms where room.section == .knock {
            if let knocked = try stripped(
                account.memberships[room.roomMembership],
                deferring: deferred
            ) {
                body.addKnocked(knocked)
            }
        }
        let (device, last, hasMore) = try deviceSection(plan, messageOnlyRooms, deferring: deferred)
        var next = nextToken(plan, toDevice: last)
        next.presence = try addPresence(plan, device, to: &body)
        let text = next.text
        return SyncResponse(
            isEmpty: body.isEmpty && device.isEmpty,
            body: body.finish(nextBatch: text, device),
            next: text,
            position: SincePosition(next),
            idle: hasMore ? nil : .sync(device.counts),
            hasMessagesToDelete: !device.messages.isEmpty
        )
    }

    /// Returns the changes of the typing state that this response can deliver. The token keeps the
    /// state of the other rooms, so that a later response ends their notifications.
    func typingUpdates(deferring deferred: Set<PartitionID>) -> TypingUpdates {
        var available: Set<RoomID>?
        if let since,
            isAccountAhead || !deferred.isEmpty
                || since.positions.contains(where: { $0.roomsUntil != nil })
        {
            let until = applied(sync.account)
            let entries = account.memberships.filter {
                canUpdate($0, until: until, deferring: deferred)
            }
            available = Set(entries.map(\.roomID))
        }
        return service.feed.typingUpdates(
            listening.subscription,
            known: since?.typing.typists ?? [],
            roomsMax: TypingCursor.roomsMax,
            only: available,
            now: service.now()
        )
    }

    /// Returns the token of the response to a plan.
    func nextToken(_ plan: SyncPlan, toDevice: StreamPosition = .zero) -> StreamToken {
        var next = plan.next
        (next.toDevice, next.issuedAt) = (toDevice, service.now())
        restarts.stamp(&next, since: since, account: sync.account, applied: applied)
        return next
    }

    func plan(
        deferring deferred: Set<PartitionID>,
        _ typing: TypingUpdates,
        _ known: [FeedActivity]
    ) throws(WouldBlock) -> SyncPlan {
        let accountSince = since?.account
        let isQuiet = listening.account.accountData.flatMap { floor in
            accountSince.map { floor <= $0 }
        }
        let planner = SyncPlanner(
            since: since,
            timelineNumber: service.settings.timelineNumber,
            account: sync.account,
            fullState: sync.fullState,
            // A sliding sync selects its left rooms through its lists.
            leftRooms: sync.isReset ? .all : sync.sliding == nil ? requestedLeftRooms : .none,
            accountIsQuiet: isQuiet ?? false,
            typing: TypingCursor(typing.known)
        )
        let plan = planner.plan(account.rooms.value, applied: applied, holding: deferred) {
            number,
            _ in
            switch known[number] {
            case .quiet: .quiet
            case .changed: .changed
            case .unknown: .unknown
            }
        }
        try view.eventLoopBudget?.spend(plan.rooms.count * EventLoopBudget.workPerChangedRoom)
        return plan
    }

    /// Returns the activity of the user's rooms since the token, by membership index, from one
    /// query of the change feed.
    func known() -> [FeedActivity] {
        let rooms = account.rooms.value
        var ranges: [(rooms: Range<Int>, partition: PartitionID, since: LogIndex)] = []
        ranges.reserveCapacity(appliedIndexes.count)
        for (home, applied) in zip(rooms.partitions, appliedIndexes) {
            guard let known = since?[home.partition], known < applied else { continue }
            ranges.append((home.rooms, home.partition, known))
        }
        return service.feed.activity(of: rooms.roomIDs, in: ranges, for: listening.subscription)
    }

    // MARK: Rooms

    /// Adds the joined rooms.
    ///
    /// - Returns: The membership indexes of the rooms that had only messages.
    private func addJoined(
        _ plan: SyncPlan,
        _ items: inout AccountItems,
        _ typists: inout [RoomID: [UserID]],
        deferring deferred: Set<PartitionID>,
        to body: inout SyncBody
    ) throws -> Set<Int> {
        var messageOnlyRooms: Set<Int> = []
        for room in plan.rooms {
            guard case .join(let since, let until) = room.section else { continue }
            let entry = account.memberships[room.roomMembership]
            guard filter.permits(room: entry.roomID) else { continue }
            let window = SectionWindow(
                since: since,
                until: until,
                timelineBytes: try timelineBytes(after: body.byteCount)
            )
            let hasOnlyMessages = try addJoined(
                entry,
                window,
                items.byRoom.removeValue(forKey: entry.roomID) ?? [],
                typists.removeValue(forKey: entry.roomID),
                to: &body
            )
            if hasOnlyMessages { messageOnlyRooms.insert(room.roomMembership) }
        }
        guard !items.byRoom.isEmpty || !typists.isEmpty else { return messageOnlyRooms }
        // These rooms have only new account data or typing. A room that has not been sent yet will
        // include both when it is sent.
        for entry in memberships(in: Array(items.byRoom.keys) + typists.keys)
        where canUpdate(entry, until: plan.accountUntil, deferring: deferred)
            && filter.permits(room: entry.roomID)
        {
            let data = items.byRoom[entry.roomID]
            let typing = typists[entry.roomID]
            guard !isDeferred(entry.partition, deferred) else {
                // Room account data comes from the account's partition and is sent only once, as is
                // typing. Unread counts are omitted because they would be stale.
                if let since, let known = since[entry.partition] {
                    let origin = PageToken.before(
                        entry.partition,
                        position: StreamPosition.after(known).raw,
                        recovery: since.recoveries[entry.partition] ?? 0
                    )
                    var section = RoomSection(
                        roomID: entry.roomID,
                        previousBatch: origin.text,
                        form: sync.filter.stateForm
                    )
                    section.accountData = data ?? []
                    section.ephemeral = filter.ephemeral.limited(
                        typing.map { [typingEvent($0)] } ?? []
                    )
                    body.addJoined(section)
                }
                continue
            }
            let until = applied(entry.partition)
            let window = SectionWindow(since: until, until: until, timelineBytes: 1)
            try addJoined(entry, window, data ?? [], typing, to: &body)
        }
        return messageOnlyRooms
    }

    /// Returns the user's memberships in the given rooms, in the order of all memberships.
    private func memberships(in roomIDs: [RoomID]) -> [RoomMembership] {
        let numbers = roomIDs.compactMap {
            account.rooms.value.index(of: $0, in: service.map.partition(of: $0))
        }
        return Set(numbers).sorted().map { account.memberships[$0] }
    }

    /// Adds one joined room, and returns whether it had only messages since the last sync.
    @discardableResult
    private func addJoined(
        _ entry: RoomMembership,
        _ window: SectionWindow,
        _ changed: [AccountDataItem],
        _ typing: [UserID]?,
        to body: inout SyncBody
    ) throws -> Bool {
        try deferringOnFailure(entry) {
            // An initial sync has already read all account data. A room that is joined later may
            // have older items.
            let isNew = window.since == nil && since != nil
            let data = try isNew ? roomData(of: entry.roomID) : changed
            var request = request(entry, .joined(position: entry.position), window)
            request.typing = typing
            request.isExpected = !data.isEmpty
            let cached = try view.cachedSection(request)
            if var section = try cached == nil ? view.sectionFromRows(request) : cached?.section {
                section.accountData = data
                body.addJoined(section)
            }
            return cached?.hasOnlyMessages ?? false
        }
    }

    private var requestedLeftRooms: LeftRooms { filter.includeLeave ? .entered : .removed }

    /// Returns how a left room is read. A room that is sent only because of a reset contains just
    /// the user's member event.
    func departure(from entry: RoomMembership) -> SectionRequest.ReaderMembership {
        let hasHistory = sync.isReset ? requestedLeftRooms.contains(entry) : entry.entered > .zero
        return .left(last: entry.position, wasIn: hasHistory)
    }

    private func addLeft(
        _ plan: SyncPlan,
        _ items: AccountItems,
        deferring deferred: Set<PartitionID>,
        to body: inout SyncBody
    ) throws {
        for room in plan.rooms {
            guard case .leave(let since, let last) = room.section else { continue }
            let entry = account.memberships[room.roomMembership]
            guard filter.permits(room: entry.roomID) else { continue }
            let window = SectionWindow(
                since: since,
                until: StreamPosition(last).index,
                timelineBytes: try timelineBytes(after: body.byteCount)
            )
            guard !deferred.contains(entry.partition), !entry.isLost else {
                // The leave is known from the account's partition and is reported only once, so it
                // cannot be deferred.
                let origin = PageToken.before(
                    entry.partition,
                    position: last,
                    recovery: restarts.recovery(of: entry.partition)
                )
                body.addLeft(
                    RoomSection(
                        roomID: entry.roomID,
                        previousBatch: origin.text,
                        form: sync.filter.stateForm
                    )
                )
                continue
            }
            let request = request(entry, departure(from: entry), window)
            guard var section = try deferringOnFailure(entry, { try view.sectionFromRows(request) })
            else { continue }
            section.accountData = items.byRoom[entry.roomID] ?? []
            body.addLeft(section)
        }
    }

    /// Returns the size limit for the next room's timeline in a response that already has `written`
    /// bytes.
    ///
    /// - Throws: An error if those bytes exceed the node's memory budget for syncs, or the
    ///   budget of an event loop.
    func timelineBytes(after written: Int) throws -> Int {
        try view.eventLoopBudget?.checkResponse(bytes: written)
        try view.syncMemory?.resize(to: written)
        return max(1, service.settings.syncBytesMax - written)
    }

    func request(
        _ entry: RoomMembership,
        _ origin: SectionRequest.ReaderMembership,
        _ window: SectionWindow
    ) -> SectionRequest {
        SectionRequest(
            roomID: entry.roomID,
            requester: sync.requester,
            membership: origin,
            window: window,
            filter: sync.filter,
            fullState: sync.fullState,
            preferences: account.preferences
        )
    }

    /// Runs `body`. If the room cannot be read at present, its whole partition is deferred to a
    /// later sync.
    func deferringOnFailure<Section>(
        _ entry: RoomMembership,
        _ body: () throws -> Section
    ) throws -> Section {
        do {
            return try body()
        } catch let failure as ReadFailure {
            throw PartitionDeferred(partition: entry.partition, cause: failure)
        }
    }

    // MARK: Account data

    struct AccountItems {
        var global: [AccountDataItem] = []
        var byRoom: [RoomID: [AccountDataItem]] = [:]
    }

    /// Returns the account data that changed since the token. An initial sync receives all items,
    /// always including `m.push_rules`.
    func accountData(_ plan: SyncPlan) throws -> AccountItems {
        guard !plan.accountIsQuiet else { return AccountItems() }
        return try accountData(since: plan.accountSince, until: plan.accountUntil)
    }

    /// Returns the account data in a range of the account's log, or all of it if `since` is nil.
    func accountData(since: LogIndex?, until: LogIndex) throws -> AccountItems {
        var items = AccountItems()
        let reader = view.reader(sync.account)
        var hasRules = false
        let set =
            try since.map { try reader.accountData(user, since: $0) }
            ?? reader.accountData(user)
        for (roomID, type, row) in set where row.index <= until {
            if roomID == nil, type == "m.push_rules" {
                hasRules = true
                continue
            }
            let binding = ItemBinding.accountData(user, roomID, type)
            guard let content = try view.decryptor.decrypt(row.ciphertext, for: binding) else {
                continue
            }
            let item = AccountDataItem(type: type, content: content)
            guard let roomID else {
                items.global.append(item)
                continue
            }
            if filter.roomAccountData.permits(room: roomID) {
                items.byRoom[roomID, default: []].append(item)
            }
        }
        items.byRoom = items.byRoom.mapValues(filter.roomAccountData.select)
            .filter { !$0.value.isEmpty }
        if hasRules || since == nil {
            let rules =
                try view.pushRules(of: user)?.rules
                ?? PushRules(defaultsFor: user)
            items.global.append(
                AccountDataItem(type: "m.push_rules", content: rules.content.serialized())
            )
        }
        return items
    }

    /// Returns all account data of one room.
    func roomData(of roomID: RoomID) throws -> [AccountDataItem] {
        let wanted = filter.roomAccountData
        guard !wanted.matchesNothing, wanted.permits(room: roomID) else { return [] }
        let rows = try view.reader(sync.account).accountData(user, roomID)
        let items: [AccountDataItem] = try rows.compactMap { type, row in
            guard wanted.permits(type: type) else { return nil }
            return try view.decryptor.decrypt(row.ciphertext, for: .accountData(user, roomID, type))
                .map { AccountDataItem(type: type, content: $0) }
        }
        return wanted.select(items)
    }

    // MARK: Invitations

    /// Returns the stripped state that was stored with the invitation or knock.
    func stripped(
        _ entry: RoomMembership,
        deferring deferred: Set<PartitionID>
    ) throws -> StrippedRoom? {
        guard filter.permits(room: entry.roomID),
            let row = try view.reader(sync.account).membership(user, entry.roomID),
            entry.membership != .invite || !account.preferences.hidesInvitation(from: row.sender)
        else { return nil }
        let room = deferred.contains(entry.partition) ? nil : try view.rows(of: entry.roomID)
        var events: [RenderedEvent] = []
        for event in row.strippedState {
            // The event may have been redacted since the stripped state was stored.
            if let now = try room?.event(event.eventID), now.redactedBy != nil {
                events.append(now)
                continue
            }
            events.append(
                try service.renderer.render(
                    EventRow(event),
                    at: row.position,
                    roomID: entry.roomID,
                    version: room?.version
                )
            )
        }
        if !events.contains(where: { $0.stateKey == ByteString(user) && $0.type == "m.room.member" }
        ),
            let own = try room?.event(at: row.position)
        {
            events.append(own)
        }
        // The inviter's name and avatar are included, because clients use them for a room without a
        // name.
        if row.sender != user,
            let inviter = try room?.state(
                "m.room.member",
                ByteString(row.sender),
                before: row.position
            )
        {
            events.insert(inviter, at: max(0, events.count - 1))
        }
        return StrippedRoom(roomID: entry.roomID, events: events)
    }
}
