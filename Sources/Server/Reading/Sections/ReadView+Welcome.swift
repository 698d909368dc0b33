import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

extension ReadView {
    /// The section of a room that is new to its reader, made of what the room tells everybody. Nil where it takes
    /// more than that: it is read for this one then.
    func welcomed(_ request: SectionRequest) throws -> RoomSection? {
        guard case .joined = request.standing, request.window.since == nil,
            request.filter.required == nil, !request.filter.filter.wantsEnvelopes,
            request.wishes.ignored.isEmpty
        else { return nil }
        let welcomes = service.opened.welcomes
        let key = RoomWelcomes.Key(roomID: request.roomID, filter: request.filter)
        let (known, round) = welcomes.find(key)
        let rows: RoomRows
        if case .welcome(let welcome) = known {
            let home = home(of: request.roomID)
            rows = RoomRows(request.roomID, welcome.room, home, service.renderer)
        } else if let found = try self.rows(of: request.roomID) {
            rows = found
        } else {
            return nil
        }
        guard let head = try rows.reader.head(rows.room),
            head.lastPosition < .after(request.window.until)
        else { return nil }
        let welcome: RoomWelcome
        switch known {
        case .welcome(let made) where made.last == head.lastPosition: welcome = made
        case .asked(head.lastPosition):
            // What cannot be read keeps only those from their sync who are to be told of it.
            guard let made = try? self.welcome(rows, head, request.filter) else { return nil }
            welcomes.keep(.welcome(made), key, round: round)
            welcome = made
        default:
            welcomes.keep(.asked(head.lastPosition), key, round: round)
            return nil
        }
        return try section(request, rows, head, welcome)
    }

    private func section(
        _ request: SectionRequest,
        _ rows: RoomRows,
        _ head: RoomHeadRow,
        _ welcome: RoomWelcome
    ) throws -> RoomSection? {
        let user = request.requester.userID
        let access = RoomAccess(
            rows,
            userID: user,
            memberships: try rows.memberships(of: user),
            visibilities: welcome.visibilities
        )
        guard access.isJoined, welcome.timelineBytes < request.window.timelineBytes,
            access.permitsAll(from: welcome.lowest, to: welcome.last),
            welcome.redactions.allSatisfy(access.visible.permits)
        else { return nil }
        let builder = SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: access,
            tail: nil,
            range: .zero..<welcome.last.next,
            stateEnd: nil,
            lastRelated: head.lastRelated
        )
        var section = welcome.section
        for (place, extras) in welcome.section.timeline.enumerated() {
            let event = extras.event
            if event.sender == user, event.device == request.requester.deviceID {
                section.timeline[place].transactionID = event.transactionID
            }
            let membership = access.membership(at: event.position)
            if membership != .join { section.timeline[place].membership = membership.word }
        }
        if section.isLimited { try builder.addRelations(to: &section.timeline) }
        var heroes: [UserID] = []
        if let members = welcome.firstMembers {
            heroes = RoomSummary.heroes(among: members, without: user)
            section.summary?.heroes = heroes
        }
        if let introduced = welcome.introduced {
            section.state.reserveCapacity(section.state.count + heroes.count + 1)
            if !introduced.contains(user),
                let own = try ownMember(of: access, before: welcome.stateEnd)
            {
                guard own.redactedBy == nil else { return nil }
                if request.filter.filter.state.permits(type: own.type, sender: own.sender) {
                    section.state.append(EventExtras(own))
                }
            }
            for hero in heroes where !introduced.contains(hero) {
                if let member = welcome.heroes[hero] { section.state.append(member) }
            }
        }
        section.ephemeral = try ephemeral(builder, head)
        section.countsThreads = request.filter.filter.unreadThreadNotifications
        section.unread = try service.opened.unread.count(
            for: user,
            request.wishes,
            in: rows,
            welcome.judged,
            head,
            access.memberships,
            end: .after(request.window.until),
            pool: unreadPool
        )
        return section
    }

    private func ownMember(
        of access: RoomAccess,
        before end: StreamPosition
    ) throws -> RenderedEvent? {
        let changes = access.memberships
        guard let last = changes.last, last.position >= end.raw else {
            return try access.rows.currentState("m.room.member", ByteString(access.userID))
        }
        guard changes.count > 1 else { return nil }
        return try access.rows.state("m.room.member", ByteString(access.userID), before: end)
    }

    private func ephemeral(_ builder: SectionBuilder, _ head: RoomHeadRow) throws -> [[UInt8]] {
        let filter = builder.filter.ephemeral
        guard head.lastReceipt > .zero, !filter.isClosed,
            filter.permits(room: builder.rows.roomID), filter.permits(type: "m.receipt")
        else { return try builder.ephemeral(head) }
        let shared = try service.opened.welcomes.receipts(
            of: builder.rows.roomID,
            asOf: head.lastReceipt
        ) {
            let all = try builder.rows.reader.receipts(in: builder.rows.room, since: .zero)
            let own = all.filter { $0.type == "m.read.private" }
            let others = all.filter { $0.type != "m.read.private" }
            return PublicReceipts(
                lastReceipt: head.lastReceipt,
                events: receiptEvents(others.map(ReceiptText.init)),
                exceptions: Set(own.map(\.userID))
            )
        }
        guard !shared.exceptions.contains(builder.user) else { return try builder.ephemeral(head) }
        return shared.events + (builder.request.typing.map { [typingEvent($0)] } ?? [])
    }

    /// Reads it as for somebody who was always in, and is nobody.
    private func welcome(
        _ rows: RoomRows,
        _ head: RoomHeadRow,
        _ filter: FilterBox
    ) throws -> RoomWelcome? {
        let request = SectionRequest(
            roomID: rows.roomID,
            requester: Requester(userID: .nobody, deviceID: DeviceID(trusted: "")),
            standing: .joined(position: 0),
            window: SectionWindow(
                since: nil,
                until: head.lastPosition.index,
                timelineBytes: .max
            ),
            filter: filter,
            wishes: AccountCache.Wishes(
                version: .zero,
                rules: .defaults,
                areDefaults: true,
                ignored: []
            )
        )
        let builder = SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: nil,
            tail: nil,
            range: .zero..<head.lastPosition.next,
            stateEnd: nil,
            // What relates to an event is not told everybody alike.
            lastRelated: .zero
        )
        let page = try builder.timeline()
        guard let start = page.start else { return nil }
        var lowest = StreamPosition.zero
        if page.isLimited {
            try rows.timeline(from: .zero, to: start, reverse: true) {
                lowest = $0.position
                return false
            }
        }
        var section = request.emptySection
        try builder.complete(&section, page, [])
        let wishes = filter.filter.state
        let introducesMembers =
            wishes.lazyLoadMembers && !wishes.isClosed && wishes.permits(room: rows.roomID)
        let stateEnd = builder.tellsStateAfter ? builder.range.upperBound : start
        var heroes: [UserID: EventExtras] = [:]
        let firstMembers = try builder.isNamed() ? nil : builder.heroCandidates()
        if introducesMembers {
            for (hero, _) in firstMembers ?? [] {
                guard
                    let event = try rows.state("m.room.member", ByteString(hero), before: stateEnd),
                    wishes.permits(type: event.type, sender: event.sender)
                else { continue }
                let redaction = try event.redactedBy.flatMap(rows.event)
                heroes[hero] = EventExtras(event, redactedBecause: redaction)
            }
        }
        section.summary = RoomSummary(
            heroes: nil,
            joined: Int(head.counts.joined),
            invited: Int(head.counts.invited)
        )
        return RoomWelcome(
            room: rows.room,
            last: head.lastPosition,
            section: section,
            stateEnd: stateEnd,
            lowest: lowest,
            visibilities: try rows.visibilities(),
            introducesMembers: introducesMembers,
            firstMembers: firstMembers,
            heroes: heroes,
            judged: try service.opened.unread.room(rows, head)
        )
    }
}
