import ChangeFeeds
import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import MultiRaft
import Primitives
import Projections
import Sync

extension SlidingFetch {
    /// Tells what is new in the rooms that are wanted.
    /// - Returns: What the client was told of by then.
    func tellRooms(_ present: [Present], _ draft: inout Draft) throws -> ToldRooms {
        let wantsNone = wishes.lists.isEmpty && wishes.subscriptions.isEmpty
        if wantsNone, known?.rooms.isEmpty != false { return .none }
        var news = [SyncPlan.Section?](repeating: nil, count: base.account.standings.count)
        for room in draft.plan.rooms { news[room.standing] = room.section }
        try tellDepartures(&draft)
        var isAsBefore = true
        var ways: [ToldRooms.Way?] = []
        ways.reserveCapacity(present.count)
        for room in present {
            let way =
                try news[room.standing] == nil && isSettled(room, draft.choice)
                ? room.told : tell(room, news[room.standing], &draft)
            // Also of a room that is new and not told yet: the next token knows it.
            isAsBefore = isAsBefore && way == room.before
            ways.append(way)
        }
        if isAsBefore, let known { return known.rooms }
        var told: [(roomID: RoomID, way: ToldRooms.Way?)] = []
        // Of more than a position can name, the last are told again: none that is wanted, as long as there are others.
        var unwanted: [(roomID: RoomID, way: ToldRooms.Way?)] = []
        told.reserveCapacity(present.count)
        for (room, way) in zip(present, ways) {
            let roomID = base.account.standings[room.standing].roomID
            if draft.choice[room.standing] != nil {
                told.append((roomID, way))
            } else {
                unwanted.append((roomID, way))
            }
        }
        return ToldRooms(told + unwanted)
    }

    /// The same where the client knows all rooms as they are wanted (`chooseAll`): afterwards it knows them so still.
    func tellNews(_ draft: inout Draft) throws -> ToldRooms {
        guard let known else { preconditionFailure("a client that knows its rooms has a position") }
        for room in draft.plan.rooms {
            let present = Present(
                standing: room.standing,
                isJoined: true,
                before: known.rooms.others,
                told: known.rooms.others,
                isNew: false
            )
            _ = try tell(present, room.section, &draft)
        }
        return known.rooms
    }

    /// Nothing is to be told of it where nothing happened.
    private func isSettled(_ room: Present, _ choice: Choice) -> Bool {
        guard let wish = choice[room.standing] else { return true }
        return room.told == wish.manner.way
    }

    private func tell(
        _ room: Present,
        _ news: SyncPlan.Section?,
        _ draft: inout Draft
    ) throws -> ToldRooms.Way? {
        let standing = base.account.standings[room.standing]
        guard let wish = draft.choice[room.standing] else {
            // What happens there unseen makes it a room to be told anew.
            guard room.told != nil, let news else { return room.told }
            guard draft.activities[room.standing] == .unknown, case .join(let since?, _) = news,
                try isQuiet(standing, since: since)
            else { return nil }
            return room.told
        }
        let way = wish.manner.way
        if let told = room.told, view.service.opened.manners.covers(told, wish.manner) {
            if case .join(let since?, let until) = news {
                let window = SectionWindow(
                    since: since,
                    until: until,
                    timelineBytes: try base.timelineBytes(after: draft.body.byteCount),
                    hasNoReceipts: draft.activities[room.standing] == .said
                )
                try tellJoined(standing, wish, window, &draft)
            }
            // Where nothing happened, the client still has all that it was told once.
            return news == nil ? room.told : way
        }
        if room.isJoined {
            guard !isHeld(standing.partition, draft.held) else { return nil }
            let window = SectionWindow(
                since: nil,
                until: base.applied(standing.partition),
                timelineBytes: try base.timelineBytes(after: draft.body.byteCount)
            )
            guard try tellJoined(standing, wish, window, &draft) else { return nil }
        } else if let room = try base.stripped(standing, holding: draft.held) {
            draft.body.add(room)
        }
        draft.initial.append(standing.roomID)
        return way
    }

    /// As its own row has it, where the feed does not know.
    private func isQuiet(_ standing: RoomStanding, since: LogIndex) throws -> Bool {
        try base.holdingOnFailure(standing) {
            guard let rows = try view.rows(of: standing.roomID),
                let head = try rows.reader.head(rows.room)
            else { return true }
            return head.lastPosition < .after(since) && head.lastReceipt <= since
        }
    }

    /// False where there was nothing to tell.
    @discardableResult
    private func tellJoined(
        _ standing: RoomStanding,
        _ wish: Choice.Wish,
        _ window: SectionWindow,
        _ draft: inout Draft
    ) throws -> Bool {
        try base.holdingOnFailure(standing) {
            var request = base.request(standing, .joined(position: standing.position), window)
            request.filter = wish.manner.box
            if let section = try view.followed(request) {
                draft.body.add(SlidingRoom(section))
                return true
            }
            // The room may know before the account that somebody was put out.
            guard try view.isMember(user, of: standing.roomID) else { return false }
            let receipts = try receipts(standing, wish, window)
            // Who read on another device is told what is left.
            request.isExpected = receipts.contains { $0.userID == user }
            guard let section = try view.unfollowed(request) else {
                note(receipts, standing, &draft)
                return false
            }
            var room = SlidingRoom(section)
            room.isInitial = window.since == nil
            guard room.isInitial else {
                if section.summary != nil { try describe(&room, standing) }
                draft.body.add(room)
                note(receipts, standing, &draft)
                return true
            }
            try describe(&room, standing)
            room.isDirect = try direct.holds(standing.roomID)
            draft.body.add(room)
            // Old receipts matter where they stand on something that is shown.
            let shown = Set(section.timeline.map(\.event.eventID))
            note(
                receipts.filter { $0.userID == user || shown.contains($0.eventID) },
                standing,
                &draft
            )
            return true
        }
    }

    // MARK: Receipts

    private func receipts(
        _ standing: RoomStanding,
        _ wish: Choice.Wish,
        _ window: SectionWindow
    ) throws -> [Receipt] {
        guard let scope = wishes.receipts, !window.hasNoReceipts, isWanted(standing, wish, scope),
            let rows = try view.rows(of: standing.roomID)
        else { return [] }
        return try rows.reader.receipts(in: rows.room, since: window.since ?? .zero)
            .filter { $0.type != "m.read.private" || $0.userID == user }
    }

    private func note(_ receipts: [Receipt], _ standing: RoomStanding, _ draft: inout Draft) {
        // Where one event cannot hold them all, the first has what reaches furthest.
        if let event = receiptEvents(receipts.map(ReceiptText.init)).first {
            draft.receipts.append((standing.roomID, event))
        }
    }

    func isWanted(
        _ standing: RoomStanding,
        _ wish: Choice.Wish,
        _ scope: SlidingWishes.Scope
    ) -> Bool {
        if scope.isEverything { return true }
        if wish.isSubscribed, scope.rooms?.contains(standing.roomID) ?? true { return true }
        return wishes.lists.enumerated().contains { number, list in
            wish.lists & 1 << UInt64(number) != 0 && scope.lists?.contains(list.name) ?? true
        }
    }

    // MARK: Names

    /// What the room is called, or by whom.
    private func describe(_ room: inout SlidingRoom, _ standing: RoomStanding) throws {
        guard let rows = try view.rows(of: standing.roomID) else { return }
        func text(_ event: RenderedEvent?, _ key: String) -> String? {
            let content = event.flatMap { try? JSONDocument(parsing: $0.content).root }
            return content?[key]?.string.flatMap { $0.isEmpty ? nil : $0 }
        }
        room.name = text(try rows.currentState("m.room.name"), "name")
        room.avatar = text(try rows.currentState("m.room.avatar"), "url")
        room.heroes = try (room.section.summary?.heroes ?? []).map { hero in
            let member = try rows.currentState("m.room.member", ByteString(hero))
            return SlidingRoom.Hero(
                userID: hero,
                name: text(member, "displayname"),
                avatar: text(member, "avatar_url")
            )
        }
        if room.isInitial {
            room.bumpedAt = try view.service.opened.cards.bumpedAt(rows)
        }
    }

    // MARK: Departures

    /// Rooms that the user is out of, in range or not: the client may have been told of them long ago.
    private func tellDepartures(_ draft: inout Draft) throws {
        guard known != nil else { return }
        var common: SlidingManner?
        for room in draft.plan.rooms {
            guard case .leave(let since, let last) = room.section else { continue }
            let standing = base.account.standings[room.standing]
            guard !draft.held.contains(standing.partition) else {
                // That the user is out is the account's to say, and is said once.
                if let section = try departure(standing) { draft.body.add(SlidingRoom(section)) }
                continue
            }
            let manner = common ?? mannerOfDepartures()
            common = manner
            try base.holdingOnFailure(standing) {
                let window = SectionWindow(
                    since: since,
                    until: StreamPosition(last).index,
                    timelineBytes: try base.timelineBytes(after: draft.body.byteCount)
                )
                let place = SectionRequest.Standing.left(
                    last: last,
                    wasIn: standing.entered > .zero
                )
                var request = base.request(standing, place, window)
                request.filter = manner.box
                guard var section = try view.section(request) else { return }
                // Clients take everybody for being in who is not said to be out, also where they were told before.
                if let event = try view.rows(of: standing.roomID)?.event(at: StreamPosition(last)) {
                    section.state.removeAll {
                        $0.event.type == event.type && $0.event.stateKey == event.stateKey
                    }
                    section.state.append(EventExtras(event))
                }
                var room = SlidingRoom(section)
                room.isInitial = since == nil
                draft.body.add(room)
            }
        }
    }

    /// The same where the room cannot be read, from what the account has of it.
    private func departure(_ standing: RoomStanding) throws -> RoomSection? {
        guard let row = try view.reader(base.sync.account).membership(user, standing.roomID) else {
            return nil
        }
        let place = PageToken.before(standing.partition, position: standing.position)
        var section = RoomSection(
            roomID: standing.roomID,
            previousBatch: place.text,
            form: .required
        )
        let content: JSONValue = ["membership": .string(standing.membership.word)]
        section.state = [
            EventExtras(
                RenderedEvent(
                    position: standing.position,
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

    /// With all that is wanted of any room.
    private func mannerOfDepartures() -> SlidingManner {
        let details = wishes.lists.map(\.detail) + wishes.subscriptions.map(\.detail)
        let least = SlidingWishes.Detail(required: .ownMember, timelineLimit: 1)
        return view.service.opened.manners.manner(
            for: SlidingWishes.Detail(unionOf: details + [least])
        )
    }
}
