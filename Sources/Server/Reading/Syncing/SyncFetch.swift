import ChangeFeeds
import Encryption
import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// Plans, fetches and composes one sync over one view. Rooms are fetched and written one after
/// the other, so that a first sync holds one room's events beside its text.
struct SyncFetch {
    let sync: PreparedSync
    let since: StreamToken?
    /// Of a sliding sync.
    private let position: SlidingPosition?
    let listening: FeedListening
    let view: ReadView
    let account: AccountCache.Account
    /// `applied` of each partition that holds rooms of the user, in their order.
    private let reach: [LogIndex]

    private var service: ReadService { view.service }
    var user: UserID { sync.requester.userID }
    var filter: SyncFilter { sync.filter.filter }

    init(
        _ sync: PreparedSync,
        _ listening: FeedListening,
        _ view: ReadView,
        _ account: AccountCache.Account
    ) {
        self.sync = sync
        self.listening = listening
        self.view = view
        self.account = account
        reach = account.rooms.value.homes.map {
            min(view.applied($0.partition), listening.bound($0.partition))
        }
        let place =
            sync.place
            ?? sync.since.flatMap { text in
                guard sync.sliding != nil else { return StreamToken(text).map { SincePlace($0) } }
                let device = sync.requester
                let read = SlidingPosition.read(text, by: device.userID, device.deviceID)
                return if case .position(let known) = read { SincePlace(known) } else { nil }
            }
        position = place?.sliding
        since = place?.stream
    }

    /// Up to where this answer reaches: what the view surely holds and the feed has told.
    func applied(_ partition: PartitionID) -> LogIndex {
        account.rooms.value.home(in: partition).map { reach[$0] }
            ?? min(view.applied(partition), listening.bound(partition))
    }

    /// What the token knows and this node has yet to apply, and what the account's news rests on: they would
    /// have to wait for the next sync, and a room that the user came into just now with them.
    var missing: [StreamToken.Position] {
        guard let since else { return [] }
        var missing: [StreamToken.Position] = []
        // Both are in the order of partitions.
        let homes = account.rooms.value.homes
        var next = 0
        for place in since.positions {
            while next < homes.count, homes[next].partition < place.partition { next += 1 }
            let isHome = next < homes.count && homes[next].partition == place.partition
            if place.index > (isHome ? reach[next] : applied(place.partition)) {
                missing.append(place)
            }
        }
        if since.account > applied(sync.account) {
            missing.append(StreamToken.Position(sync.account, since.account))
        }
        guard account.rooms.value.newest > since.account else { return missing }
        for standing in account.standings where standing.index > since.account {
            let event = StreamPosition(standing.position).index
            guard event > applied(standing.partition) else { continue }
            missing.append(StreamToken.Position(standing.partition, event))
        }
        return missing
    }

    func isAhead(in partition: PartitionID) -> Bool {
        since?[partition].map { $0 > applied(partition) } ?? false
    }

    struct Answer {
        /// There is nothing in it that a client waits for.
        let isEmpty: Bool
        let body: [UInt8]
        /// The token in it.
        let next: String
        /// Nil where there may be more to tell though nothing happens.
        let idle: SyncRest.Idle?
    }

    func compose(holding held: Set<PartitionID>) throws -> Answer {
        if let sliding = sync.sliding {
            return try SlidingFetch(self, sliding.wishes, position).compose(holding: held)
        }
        if let since, since.account > applied(sync.account) {
            // Which rooms the client is in, it knows better. Nothing is told, nothing taken back.
            let body = SyncBody(now: service.now(), reserving: 256)
            let (device, _) = try deviceSection(nil, [], holding: held)
            return Answer(
                isEmpty: true,
                body: body.finish(nextBatch: since.text, device),
                next: since.text,
                idle: nil
            )
        }
        let typing = service.feed.typingNews(
            listening.subscription,
            known: since?.typing.typists ?? [],
            roomsMax: TypingMark.roomsMax,
            now: service.now()
        )
        let known = known()
        let plan = plan(holding: held, typing, known)
        var items = try accountData(plan)
        let isFirst = plan.accountSince == nil
        // Of many rooms, a body that grows is copied again and again.
        let firstBytes = min(max(65_536, plan.rooms.count * 3_072), 4 << 20)
        var body = SyncBody(now: service.now(), reserving: isFirst ? firstBytes : 1_536)
        body.add(items.global.filter { filter.accountData.permits(type: $0.type) })
        let presence = try addPresence(plan, to: &body)
        var typists: [RoomID: [UserID]] = [:]
        if !filter.ephemeral.isClosed, filter.ephemeral.permits(type: "m.typing") {
            for room in typing.rooms { typists[room.roomID] = room.userIDs }
        }
        let talkative = try addJoined(plan, known, &items, &typists, holding: held, to: &body)
        try addLeft(plan, items, holding: held, to: &body)
        for room in plan.rooms where room.section == .invite {
            if let invited = try stripped(account.standings[room.standing], holding: held) {
                body.addInvited(invited)
            }
        }
        for room in plan.rooms where room.section == .knock {
            if let knocked = try stripped(account.standings[room.standing], holding: held) {
                body.addKnocked(knocked)
            }
        }
        let (device, last) = try deviceSection(plan, talkative, holding: held)
        var next = plan.next
        next.toDevice = last
        next.presence = presence.mark
        let text = next.text
        return Answer(
            isEmpty: body.isEmpty && device.isEmpty,
            body: body.finish(nextBatch: text, device),
            next: text,
            // Messages to the device are removed by its next look, and there may be more of them.
            idle: device.messages.isEmpty && !presence.hasMore ? .sync(device.counts) : nil
        )
    }

    func plan(
        holding held: Set<PartitionID>,
        _ typing: TypingNews,
        _ known: [FeedActivity]
    ) -> SyncPlan {
        let accountSince = since?.account
        let isQuiet = listening.account.accountData.flatMap { floor in
            accountSince.map { floor <= $0 }
        }
        let planner = SyncPlanner(
            since: since,
            incarnation: service.settings.incarnation,
            account: sync.account,
            fullState: sync.fullState,
            includeLeave: filter.includeLeave,
            accountIsQuiet: isQuiet ?? false,
            typing: TypingMark(typing.known)
        )
        return planner.plan(account.rooms.value, applied: applied, holding: held) { number, _ in
            switch known[number] {
            case .quiet: .quiet
            case .said, .changed: .changed
            case .unknown: .unknown
            }
        }
    }

    /// What the feed knows of the user's rooms since the token, by standing: asked for all at once.
    func known() -> [FeedActivity] {
        var activities = [FeedActivity](repeating: .unknown, count: account.standings.count)
        guard let since else { return activities }
        var numbers: [Int] = []
        var rooms: [(roomID: RoomID, partition: PartitionID, since: LogIndex)] = []
        for (home, applied) in zip(account.rooms.value.homes, reach) {
            guard let known = since[home.partition], known < applied else { continue }
            for number in home.rooms {
                numbers.append(number)
                rooms.append((account.standings[number].roomID, home.partition, known))
            }
        }
        for (number, known) in zip(numbers, service.feed.activity(of: rooms)) {
            activities[number] = known
        }
        return activities
    }

    // MARK: Rooms

    /// - Returns: Rooms where there was but talk, by standing.
    private func addJoined(
        _ plan: SyncPlan,
        _ known: [FeedActivity],
        _ items: inout AccountItems,
        _ typists: inout [RoomID: [UserID]],
        holding held: Set<PartitionID>,
        to body: inout SyncBody
    ) throws -> Set<Int> {
        var talkative: Set<Int> = []
        for room in plan.rooms {
            guard case .join(let since, let until) = room.section else { continue }
            let standing = account.standings[room.standing]
            guard filter.permits(room: standing.roomID) else { continue }
            let window = SectionWindow(
                since: since,
                until: until,
                timelineBytes: try timelineBytes(after: body.byteCount),
                hasNoReceipts: known[room.standing] == .said
            )
            let isTalk = try addJoined(
                standing,
                window,
                items.byRoom.removeValue(forKey: standing.roomID) ?? [],
                typists.removeValue(forKey: standing.roomID),
                to: &body
            )
            if isTalk { talkative.insert(room.standing) }
        }
        guard !items.byRoom.isEmpty || !typists.isEmpty else { return talkative }
        // Rooms with nothing new but account data or typing. One that is still to be told as new comes with
        // all of that then.
        for standing in account.standings
        where standing.membership == .join && standing.entered <= plan.accountUntil {
            let data = items.byRoom[standing.roomID]
            let typing = typists[standing.roomID]
            guard data != nil || typing != nil, filter.permits(room: standing.roomID) else {
                continue
            }
            guard !held.contains(standing.partition), !isAhead(in: standing.partition) else {
                // What the user keeps about a room is the account's, and is told once; as is who types.
                // Counts of unread events would be old ones.
                if let since, since.knows(standing), let known = since[standing.partition] {
                    let place = PageToken.before(
                        standing.partition,
                        position: StreamPosition.after(known).raw
                    )
                    var section = RoomSection(
                        roomID: standing.roomID,
                        previousBatch: place.text,
                        form: sync.filter.stateForm
                    )
                    section.accountData = data ?? []
                    section.ephemeral = typing.map { [typingEvent($0)] } ?? []
                    body.addJoined(section)
                }
                continue
            }
            let until = applied(standing.partition)
            let window = SectionWindow(since: until, until: until, timelineBytes: 1)
            try addJoined(standing, window, data ?? [], typing, to: &body)
        }
        return talkative
    }

    /// Says whether there was but talk since the reader was last told something.
    @discardableResult
    private func addJoined(
        _ standing: RoomStanding,
        _ window: SectionWindow,
        _ changed: [AccountDataItem],
        _ typing: [UserID]?,
        to body: inout SyncBody
    ) throws -> Bool {
        let section = try holdingOnFailure(standing) {
            // A first sync has read them all; a room entered later may have older ones.
            let isNew = window.since == nil && since != nil
            let data = try isNew ? roomData(of: standing.roomID) : changed
            var request = request(standing, .joined(position: standing.position), window)
            request.typing = typing
            request.isExpected = !data.isEmpty
            var section = try view.section(request)
            section?.accountData = data
            return section
        }
        if let section { body.addJoined(section) }
        return section?.isTalk ?? false
    }

    private func addLeft(
        _ plan: SyncPlan,
        _ items: AccountItems,
        holding held: Set<PartitionID>,
        to body: inout SyncBody
    ) throws {
        for room in plan.rooms {
            guard case .leave(let since, let last) = room.section else { continue }
            let standing = account.standings[room.standing]
            guard filter.permits(room: standing.roomID) else { continue }
            let window = SectionWindow(
                since: since,
                until: StreamPosition(last).index,
                timelineBytes: try timelineBytes(after: body.byteCount)
            )
            guard !held.contains(standing.partition) else {
                // That the user is out is the account's to say, and is said once.
                let place = PageToken.before(standing.partition, position: last)
                body.addLeft(
                    RoomSection(
                        roomID: standing.roomID,
                        previousBatch: place.text,
                        form: sync.filter.stateForm
                    )
                )
                continue
            }
            let wasIn = standing.entered > .zero
            let request = request(standing, .left(last: last, wasIn: wasIn), window)
            guard var section = try holdingOnFailure(standing, { try view.section(request) })
            else { continue }
            section.accountData = items.byRoom[standing.roomID] ?? []
            body.addLeft(section)
        }
    }

    /// What the next room's timeline may take in an answer that has so many bytes.
    func timelineBytes(after written: Int) throws(MatrixError) -> Int {
        guard written < service.settings.syncBytesEnd else {
            throw .tooLarge(
                "The sync response is too large. Request fewer rooms or less state, or enable lazy loading of members."
            )
        }
        return max(1, service.settings.syncBytesMax - written)
    }

    func request(
        _ standing: RoomStanding,
        _ place: SectionRequest.Standing,
        _ window: SectionWindow
    ) -> SectionRequest {
        SectionRequest(
            roomID: standing.roomID,
            requester: sync.requester,
            standing: place,
            window: window,
            filter: sync.filter,
            fullState: sync.fullState,
            wishes: account.wishes
        )
    }

    /// A room that cannot be told right now waits for a later sync, with its whole partition.
    func holdingOnFailure<Section>(
        _ standing: RoomStanding,
        _ body: () throws -> Section
    ) throws -> Section {
        do {
            return try body()
        } catch let failure as ReadFailure {
            throw SyncHeld(partition: standing.partition, cause: failure)
        }
    }

    // MARK: Account data

    struct AccountItems {
        var global: [AccountDataItem] = []
        var byRoom: [RoomID: [AccountDataItem]] = [:]
    }

    /// Items set since the token, all of them in a first sync, `m.push_rules` then in any case.
    func accountData(_ plan: SyncPlan) throws -> AccountItems {
        var items = AccountItems()
        guard !plan.accountIsQuiet else { return items }
        let reader = view.reader(sync.account)
        var hasRules = false
        let set =
            try plan.accountSince.map { try reader.accountData(user, since: $0) }
            ?? reader.accountData(user)
        for (roomID, type, row) in set where row.index <= plan.accountUntil {
            if roomID == nil, type == "m.push_rules" {
                hasRules = true
                continue
            }
            let binding = ItemBinding.accountData(user, roomID, type)
            guard let content = try view.opener.open(row.sealed, for: binding) else { continue }
            let item = AccountDataItem(type: type, content: content)
            guard let roomID else {
                items.global.append(item)
                continue
            }
            if filter.roomAccountData.permits(type: type),
                filter.roomAccountData.permits(room: roomID)
            {
                items.byRoom[roomID, default: []].append(item)
            }
        }
        if hasRules || plan.accountSince == nil {
            let rules =
                try view.pushRules(of: user)?.rules
                ?? PushRules(defaultsFor: user)
            items.global.append(
                AccountDataItem(type: "m.push_rules", content: rules.content.serialized())
            )
        }
        return items
    }

    /// All account data of one room.
    func roomData(of roomID: RoomID) throws -> [AccountDataItem] {
        let wanted = filter.roomAccountData
        guard !wanted.isClosed, wanted.permits(room: roomID) else { return [] }
        return try view.reader(sync.account).accountData(user, roomID).compactMap { type, row in
            guard wanted.permits(type: type) else { return nil }
            return try view.opener.open(row.sealed, for: .accountData(user, roomID, type))
                .map { AccountDataItem(type: type, content: $0) }
        }
    }

    // MARK: Invitations

    /// The room's stripped state as it came with the invitation or knock.
    func stripped(
        _ standing: RoomStanding,
        holding held: Set<PartitionID>
    ) throws -> StrippedRoom? {
        guard filter.permits(room: standing.roomID),
            let row = try view.reader(sync.account).membership(user, standing.roomID),
            standing.membership != .invite || !account.wishes.ignored.contains(row.sender)
        else { return nil }
        let room = held.contains(standing.partition) ? nil : try view.rows(of: standing.roomID)
        var events: [RenderedEvent] = []
        for event in row.strippedState {
            // It may have been redacted since it was shown.
            if let now = try room?.event(event.eventID), now.redactedBy != nil {
                events.append(now)
                continue
            }
            events.append(
                try service.renderer.render(
                    EventRow(event),
                    at: row.position,
                    roomID: standing.roomID,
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
        // Who invites, with name and picture: a room without a name is called by them.
        if row.sender != user,
            let inviter = try room?.state(
                "m.room.member",
                ByteString(row.sender),
                before: row.position
            )
        {
            events.insert(inviter, at: max(0, events.count - 1))
        }
        return StrippedRoom(roomID: standing.roomID, events: events)
    }
}
